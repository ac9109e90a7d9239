// A wallet app. It opens this browser's profile, and shows its wallet or the ways to get one.

import { Cluster, IndexedDbProfile, init, type SharedWallet } from "holdfast/full";
import wasmUrl from "holdfast/full.wasm";
import { showCredentials } from "./credentials.js";
import { showDevices } from "./devices.js";
import { showNotes } from "./notes.js";
import { resume, setUp } from "./setup.js";
import { Sync } from "./sync.js";
import { ask, codeOf, find, onClick, report, showScreen } from "./ui.js";

const PROFILE = "wallet";

async function openProfile(): Promise<IndexedDbProfile> {
  try {
    return await IndexedDbProfile.open(PROFILE);
  } catch (error) {
    if (codeOf(error) !== "storage_busy") throw error;
  }
  showScreen("elsewhere");
  await new Promise((resolve) => find("#take-over").addEventListener("click", resolve));
  return IndexedDbProfile.open(PROFILE, { takeOver: true });
}

async function erase(profile: IndexedDbProfile): Promise<void> {
  if (!(await ask("erase"))) return;
  await profile.close();
  await IndexedDbProfile.delete(PROFILE);
  location.reload();
}

async function showWallet(wallet: SharedWallet): Promise<void> {
  const sync = new Sync(wallet);
  showCredentials(wallet, sync);
  showNotes(wallet, sync);
  showDevices(wallet, sync);
  sync.onChange(() => {
    find("#status").textContent = sync.status();
    find("#status").dataset.online = String(sync.isOnline);
    find("#reason").textContent = sync.reason;
  });
  showScreen("wallet");

  try {
    await sync.run();
  } catch (error) {
    if (codeOf(error) !== "member_inactive") throw error;
    showScreen("revoked");
  }
}

async function main(): Promise<void> {
  await init(wasmUrl);
  const profile = await openProfile();
  // After the reload, this tab offers to take the profile back.
  profile.takenOver.then(() => location.reload());
  onClick(".erase", () => erase(profile));

  // A proxy at the page's origin leads to the nodes.
  const cluster = new Cluster({ endpoints: [location.origin] });
  const wallet = (await resume(cluster, profile)) ?? (await setUp(cluster, profile));
  await showWallet(wallet);
}

main().catch(report);
