// The three ways to a wallet: create one, pair with a device that has it, or recover it.

import type { Cluster, IndexedDbProfile, SharedWallet } from "holdfast/full";
import { eraseProfile } from "./profile.js";
import { ask, codeOf, find, report, showScreen, waitFor } from "./ui.js";

/** Returns nothing if the user cancels. */
type Way = (cluster: Cluster, profile: IndexedDbProfile, deviceName: string) => Promise<SharedWallet | undefined>;

/** Opens the wallet of this device. Returns nothing if it has none, or if its setup must be repeated. */
export async function resume(cluster: Cluster, profile: IndexedDbProfile): Promise<SharedWallet | undefined> {
  let wallet: SharedWallet | undefined;
  try {
    wallet = await cluster.open(profile.storage, profile.protection);
    if (!isDownloaded(wallet)) await wallet.pull();
    return wallet;
  } catch (error) {
    await wallet?.close();
    if (codeOf(error) !== "no_wallet") report(error);
    return undefined;
  }
}

/** A reload can interrupt the first download. Reads then fail until a pull has finished it. */
function isDownloaded(wallet: SharedWallet): boolean {
  try {
    wallet.summary();
    return true;
  } catch {
    return false;
  }
}

export async function setUp(cluster: Cluster, profile: IndexedDbProfile): Promise<SharedWallet> {
  const ways: Record<string, Way> = { create, join, recover };
  const name = find<HTMLInputElement>("#device-name");
  name.value = new URLSearchParams(location.search).get("name") ?? "Browser";
  find("#begin-again").hidden = profile.isEmpty;
  showScreen("setup");

  for (;;) {
    const way = await nextChoice();
    const wallet = await ways[way](cluster, profile, name.value).catch(report);
    if (wallet) return wallet;
    find("#begin-again").hidden = false;
  }
}

function nextChoice(): Promise<string> {
  return new Promise((resolve) => {
    find<HTMLFormElement>("#setup form").onsubmit = (event) => {
      event.preventDefault();
      resolve((event.submitter as HTMLButtonElement).value);
    };
  });
}

const create: Way = async (cluster, profile, deviceName) => {
  const wallet = await cluster.newWallet(profile.storage, profile.protection, { deviceName });
  // The user has the code before the cluster has the wallet.
  const isKept = await ask("keep-code", { code: wallet.recoveryCode() ?? "" });
  // The profile holds only this draft, which would block a pairing or a recovery.
  if (!isKept) return eraseProfile(profile);
  return waitFor("busy", { text: "Creating your wallet" }, (signal) => wallet.create(signal));
};

const join: Way = async (cluster, { storage, protection }, deviceName) => {
  const joining = await cluster.join(storage, protection, { deviceName });
  // An app with a camera shows the invitation as a QR code.
  return waitFor("invitation", { code: joining.invitation(), fingerprint: joining.fingerprint() }, async (signal) => {
    await joining.connect(signal);
    return joining.finish(signal).catch((error) => {
      // The user need not wait for this. If it fails, the other device gives up by itself.
      if (signal.aborted) joining.cancel().catch(() => {});
      throw error;
    });
  });
};

const recover: Way = async (cluster, { storage, protection }, deviceName) => {
  const answer = await ask("recover");
  if (!answer) return undefined;
  const recovery = cluster.recovery(answer.code);
  const options = { deviceName, keep: { all: true } };
  return waitFor("busy", { text: "Recovering your wallet" }, (signal) => recovery.run(storage, protection, options, signal));
};
