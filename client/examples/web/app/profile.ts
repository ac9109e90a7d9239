// The profile of this browser: the device's keys and its copy of the wallet. One tab at a time has it open.

import { IndexedDbProfile } from "holdfast/full";
import { codeOf, find, showScreen } from "./ui.js";

const PROFILE = "wallet";

export async function openProfile(): Promise<IndexedDbProfile> {
  try {
    return await IndexedDbProfile.open(PROFILE);
  } catch (error) {
    if (codeOf(error) !== "storage_busy") throw error;
  }
  showScreen("elsewhere");
  await new Promise((resolve) => find("#take-over").addEventListener("click", resolve));
  return IndexedDbProfile.open(PROFILE, { takeOver: true });
}

/** Starts the app again with an empty profile. */
export async function eraseProfile(profile: IndexedDbProfile): Promise<undefined> {
  await profile.close();
  await IndexedDbProfile.delete(PROFILE);
  location.reload();
}
