// The class `Wallet`: a wallet in memory with synchronous methods, which the program saves as a whole.

import { core, init } from "./core.js";
import { ClusterError, HoldfastError } from "./errors.js";
import type { MemoryWallet } from "./holdfast_wasm.js";
import { isOrdinary } from "./objects.js";

/** A record without its content. With the policy `re-issue`, the content only describes the credential. */
export interface Entry {
  name: string;
  kind: string;
  policy: string;
  fields: Record<string, string>;
  conflicts: number;
}

function throwAsClusterError(error: unknown): never {
  if (!(error instanceof HoldfastError)) throw error;
  if (error.class === "unavailable") throw new ClusterError("unavailable", error.message);
  if (error.class !== "refused") throw error;
  throw new ClusterError(error.code === "no_wallet_for_code" ? "denied" : error.code, error.message);
}

/** Programs of earlier releases may give endpoints with a path, which this class ignores. The client checks the rest. */
function origins(endpoints: string[]): string[] {
  try {
    return endpoints.map((endpoint) => (endpoint.startsWith("https://") ? new URL(endpoint).origin : endpoint));
  } catch {
    return endpoints;
  }
}

/** A wallet in memory. Changes work offline, and `sync` sends them. `SharedWallet` has more features. */
export class Wallet {
  readonly #wallet: MemoryWallet;

  private constructor(wallet: MemoryWallet) {
    this.#wallet = wallet;
  }

  /** Keeps Vue from wrapping it in a proxy, which has no private fields. */
  get [Symbol.toStringTag](): "Wallet" {
    return "Wallet";
  }

  /** Creates a wallet. `showCode` gets the recovery code before the cluster accepts it. */
  static async create(
    endpoints: string[],
    deviceName: string,
    showCode: (code: string) => unknown,
    options: { registrationToken?: string; region?: number } = {},
  ): Promise<Wallet> {
    if (!isOrdinary(options)) throw new TypeError("Wallet.create: options must be an object");
    const { registrationToken = "", region = 0 } = options;
    await init();
    const given = { endpoints: origins(endpoints), deviceName, showCode, registrationToken, region };
    return new Wallet(await core().MemoryWallet.create(given).catch(throwAsClusterError));
  }

  /** Adds this device with the recovery code. The other devices stay. */
  static async addDevice(endpoints: string[], deviceName: string, recoveryCode: string): Promise<Wallet> {
    await init();
    const given = { endpoints: origins(endpoints), deviceName, recoveryCode };
    return new Wallet(await core().MemoryWallet.addDevice(given).catch(throwAsClusterError));
  }

  /** Continues from the result of `save`. Works offline. */
  static load(endpoints: string[], saved: Uint8Array): Wallet {
    return new Wallet(core().MemoryWallet.load({ endpoints: origins(endpoints), saved }));
  }

  /** The device's keys, records and unsent changes. The keys are unencrypted, so store this as you would a private key. */
  save(): Uint8Array {
    return this.#wallet.save();
  }

  put(name: string, content: Uint8Array | string): void {
    this.#wallet.put({ name, content: typeof content === "string" ? new TextEncoder().encode(content) : content });
  }

  setField(name: string, field: string, value: string): void {
    this.#wallet.setField({ name, field, value });
  }

  /** The content, or the conflicting value with this number from 1. */
  get(name: string, conflict = 0): Uint8Array {
    return this.#wallet.get({ name, conflict });
  }

  /** Keeps the value, or takes the conflicting one with this number. Drops the others. */
  settle(name: string, conflict = 0): void {
    this.#wallet.settle({ name, conflict });
  }

  delete(name: string): void {
    this.#wallet.delete({ name });
  }

  entries(): Entry[] {
    return this.#wallet.entries();
  }

  /** Fetches and verifies the changes of other devices, merges, and sends the local ones. Safe to repeat. */
  sync(): Promise<void> {
    return this.#wallet.sync().catch(throwAsClusterError);
  }
}
