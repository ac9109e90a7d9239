// Credentials, which an issuer hands out with OpenID4VCI. They sync like any other record.

import type { RecordInfo, SharedWallet } from "holdfast/full";
import type { Sync } from "./sync.js";
import { element, fill, onClick, waitFor } from "./ui.js";

export function showCredentials(wallet: SharedWallet, sync: Sync): void {
  async function receive(signal: AbortSignal): Promise<void> {
    // A real app gets this link from a QR code on the issuer's site.
    const response = await fetch("/offer", { method: "POST", signal }).catch(() => undefined);
    if (!response?.ok) throw new Error("The issuer is not reachable. Try again when you are online.");
    const holder = wallet.holder();
    await holder.receive(await holder.offer(await response.text()));
    sync.changed();
  }

  function render({ record }: RecordInfo): HTMLElement[] {
    const batch = record && wallet.batchInfo(record.name);
    if (!batch) return [];
    const claims = wallet.credential(record.name)?.credential?.claims ?? [];
    const claim = (name: string): string => claims.find((claim) => claim.name === name)?.value ?? "";
    const holderName = element("h3", claim("given_name"), " ", claim("family_name"));
    const copies = element("p", `${batch.unused} of ${batch.copies} copies unused`);
    return [element("li.card", element("p", "Specimen ID card"), holderName, copies)];
  }

  onClick("#receive", () => waitFor("busy", { text: "Asking the issuer" }, receive));
  sync.onChange(() => fill("#credentials", wallet.list().flatMap(render)));
}
