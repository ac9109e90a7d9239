// A wallet app. It opens this browser's profile, and shows its wallet or the ways to get one.

import { Cluster, init, type SharedWallet } from "holdfast/full";
import wasmUrl from "holdfast/full.wasm";
import { showCredentials } from "./credentials.js";
import { showDevices } from "./devices.js";
import { showNotes } from "./notes.js";
import { eraseProfile, openProfile } from "./profile.js";
import { resume, setUp } from "./setup.js";
import { Sync } from "./sync.js";
import { ask, codeOf, find, onClick, report, showScreen } from "./ui.js";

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
    for (const message of ["#reason", "#problem"]) find(message).textContent = "";
    showScreen("revoked");
  }
}

async function main(): Promise<void> {
  await init(wasmUrl);
  const profile = await openProfile();
  // After the reload, this tab offers to take the profile back.
  profile.takenOver.then(() => location.reload());
  onClick(".erase", async () => {
    if (await ask("erase")) await eraseProfile(profile);
  });

  // A proxy at the page's origin leads to the nodes.
  const cluster = new Cluster({ endpoints: [location.origin] });
  const wallet = (await resume(cluster, profile)) ?? (await setUp(cluster, profile));
  await showWallet(wallet);
}

main().catch(report);
