// Keeps a wallet in step with the cluster: a watch brings the changes of other devices, and pushes send this one's.

import type { SharedWallet } from "holdfast/full";
import { codeOf, report } from "./ui.js";

const RETRY_MS = 1000;
const REDRAW_MS = 1000;

export class Sync {
  isOnline = false;
  /** Why it is offline. The cause can also be a full storage. */
  reason = "";
  #isPushing = false;
  readonly #views: Array<() => void> = [];

  constructor(private readonly wallet: SharedWallet) {}

  /** Calls `render` now, and after each change of the wallet or the connection. */
  onChange(render: () => void): void {
    this.#views.push(render);
    render();
  }

  /** Ends with an error that lasts, such as the revocation of this device. */
  async run(): Promise<void> {
    // The watch also stores added and revoked devices, but has events only for records.
    const redraw = setInterval(() => this.#render(), REDRAW_MS);
    try {
      for await (const event of this.wallet.watch()) {
        this.isOnline = event.kind !== "offline";
        this.reason = this.isOnline ? "" : (event.reason ?? "");
        this.changed();
      }
    } finally {
      clearInterval(redraw);
    }
  }

  /** Call it after each edit. The edit is on this device's disk already, so the user need not wait for the push. */
  changed(): void {
    this.#render();
    if (!this.#isPushing) this.#push().catch(report);
  }

  status(): string {
    const { changes } = this.wallet.summary();
    if (this.isOnline) return changes > 0 ? "Sending" : "Synced";
    return changes > 0 ? `Offline, ${changes} to send` : "Offline";
  }

  async #push(): Promise<void> {
    this.#isPushing = true;
    try {
      while (this.isOnline && this.wallet.summary().changes > 0) {
        await this.wallet.push().catch(waitIfUnreachable);
        this.#render();
      }
    } finally {
      this.#isPushing = false;
    }
  }

  #render(): void {
    for (const render of this.#views) render();
  }
}

/** A push is safe to repeat, also if its outcome is unknown. */
async function waitIfUnreachable(error: unknown): Promise<void> {
  if (!["unavailable", "unknown_outcome", "contended"].includes(codeOf(error) ?? "")) throw error;
  await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
}
