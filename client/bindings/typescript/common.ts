// The exports of every entry point. facade.ts is generated from the crate `ffi`; this file adds the idioms of JavaScript.

import { HoldfastError } from "./errors.js";
import type { Event, KeyValueEvent, Transaction, TransactionBody } from "./facade.js";
import { KeyValueWatch, SharedWallet, Watch } from "./facade.js";
import { iterate } from "./iterate.js";

export { init, type WasmSource } from "./core.js";
export * from "./errors.js";
export * from "./facade.js";
export { IndexedDbProfile } from "./indexeddb.js";

declare module "./facade.js" {
  interface SharedWallet {
    /** Commits the writes of `body`, or none, and returns its result. `body` runs again after a conflict. */
    transact<T>(body: (transaction: Transaction) => T | Promise<T>, signal?: AbortSignal): Promise<T>;
    /** Like `transact`, and resolves an unknown outcome itself, until the deadline. */
    update<T>(body: (transaction: Transaction) => T | Promise<T>, signal?: AbortSignal): Promise<T>;
  }

  interface Watch {
    /** Leaving the loop closes the watch. */
    [Symbol.asyncIterator](): AsyncIterator<Event>;
  }

  interface KeyValueWatch {
    /** Leaving the loop closes the watch. */
    [Symbol.asyncIterator](): AsyncIterator<KeyValueEvent>;
  }
}

for (const name of ["transact", "update"] as const) {
  const transact: (body: TransactionBody, signal?: AbortSignal) => Promise<void> = SharedWallet.prototype[name];

  SharedWallet.prototype[name] = async function <T>(
    this: SharedWallet,
    body: (transaction: Transaction) => T | Promise<T>,
    signal?: AbortSignal,
  ): Promise<T> {
    if (typeof body !== "function") throw new TypeError(`SharedWallet.${name}: body must be a function`);
    let last!: Promise<T>;
    const attempt = async (transaction: Transaction) => body(transaction);
    const run = async (transaction: Transaction): Promise<void> => {
      last = attempt(transaction);
      await last;
    };
    try {
      await transact.call(this, run, signal);
    } catch (error) {
      // After a failure of `body`, the caller gets that exception.
      if ((error as { code?: string } | undefined)?.code !== "callback_failed") throw error;
    }
    return last;
  };
}

const putEdited = SharedWallet.prototype.putEdited;

// The call stores the difference between its arguments, so it would drop an edit in place without an error.
SharedWallet.prototype.putEdited = async function (this: SharedWallet, edited, read, signal) {
  if (read !== undefined && edited === read) {
    const message = "putEdited got the same object twice, and stored nothing: edit a `structuredClone` of the record";
    throw new HoldfastError("usage", "invalid_argument", message);
  }
  return putEdited.call(this, edited, read, signal);
};

Watch.prototype[Symbol.asyncIterator] = iterate<Event>;
KeyValueWatch.prototype[Symbol.asyncIterator] = iterate<KeyValueEvent>;
