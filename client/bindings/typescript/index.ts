// The package. facade.ts is generated from the crate `ffi`; this file adds the idioms of JavaScript to it.

import type { Event, KeyValueEvent, Transaction, TransactionBody, Update } from "./facade.js";
import { KeyValueWatch, SharedWallet, Updates, Watch } from "./facade.js";

export { init } from "./core.js";
export * from "./errors.js";
export * from "./facade.js";
export { IndexedDbProfile } from "./indexeddb.js";
export { type Entry, Wallet } from "./wallet.js";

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

  interface Updates {
    /** Leaving the loop ends the automatic updates. */
    [Symbol.asyncIterator](): AsyncIterator<Update>;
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
    try {
      await transact.call(this, async (transaction) => void (await (last = attempt(transaction))), signal);
    } catch (error) {
      // After a failure of `body`, the caller gets that exception.
      if ((error as { code?: string } | undefined)?.code !== "callback_failed") throw error;
    }
    return last;
  };
}

interface Source<T> {
  next(): Promise<T | undefined>;
  close(): Promise<void>;
}

async function* eventsOf<T>(watch: Source<T>): AsyncGenerator<T, void> {
  try {
    for (let event; (event = await watch.next()); ) yield event;
  } finally {
    await watch.close();
  }
}

function iterate<T>(this: Source<T>): AsyncIterator<T> {
  const events = eventsOf(this);
  const finish = events.return.bind(events);
  // A generator returns only after a pending `next`, which closing the watch ends.
  events.return = (value) => this.close().then(() => finish(value));
  return events;
}

Watch.prototype[Symbol.asyncIterator] = iterate<Event>;
Updates.prototype[Symbol.asyncIterator] = iterate<Update>;
KeyValueWatch.prototype[Symbol.asyncIterator] = iterate<KeyValueEvent>;
