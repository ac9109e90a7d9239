// The devices of the wallet. Any of them can admit a new one, or lock out a lost one.

import type { Device, SharedWallet } from "holdfast/full";
import type { Sync } from "./sync.js";
import { ask, button, element, fill, onClick, waitFor } from "./ui.js";

export function showDevices(wallet: SharedWallet, sync: Sync): void {
  async function add(): Promise<void> {
    const answer = await ask("add-device");
    if (!answer) return;
    const request = await waitFor("busy", { text: "Connecting" }, (signal) => wallet.pairingRequest(answer.code, signal));
    if (!request) return;
    if (!(await ask("compare", { fingerprint: request.fingerprint(), device: request.name() }))) {
      request.decline().catch(() => {});
      return;
    }
    await waitFor("busy", { text: "Adding the device" }, (signal) => wallet.pair(request, signal));
    sync.changed();
  }

  async function revoke(id: string, name: string): Promise<void> {
    if (!(await ask("revoke", { device: name }))) return;
    await waitFor("busy", { text: "Changing the wallet's key" }, (signal) => wallet.revoke(id, signal));
    sync.changed();
  }

  function render({ id, name = "Unnamed device", isActive, isThis }: Device): HTMLElement {
    const state = element("span.label", isThis ? "this device" : "revoked");
    const canRevoke = isActive && !isThis;
    return element("li.row", element("h3", name), canRevoke ? button("Revoke", `Revoke ${name}`, () => revoke(id, name)) : state);
  }

  onClick("#pair", add);
  sync.onChange(() => {
    // The recovery code is a member too.
    const devices = wallet.devices().filter((member) => member.kind === "device");
    fill("#devices", devices.map(render));
  });
}
