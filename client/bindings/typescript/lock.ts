// Gives a profile to one tab at a time, because other tabs would not see its rows in memory.

import { HoldfastError } from "./errors.js";

/** A page that was just reloaded may still hold a lock for a moment. */
const WAIT_MS = 1000;

export interface Lock {
  /** Whether it was taken from another tab. */
  isTakenOver: boolean;
  /** Resolves if another tab takes the lock. */
  stolen: Promise<void>;
  release(): Promise<void>;
}

/** Fails with a `TimeoutError` while another tab has the profile, unless this one `steals` it. */
export async function lockProfile(name: string, steals: boolean): Promise<Lock> {
  if (!globalThis.navigator?.locks || !globalThis.indexedDB) {
    throw new HoldfastError("usage", "usage", "a profile needs IndexedDB and Web Locks: open it in a browser, on a page with HTTPS");
  }
  // Earlier versions hold this lock exclusively. They would go on writing after a takeover, so it is never stolen.
  const version = await request(name, { mode: "shared", signal: AbortSignal.timeout(WAIT_MS) });
  try {
    const tab = await request(`tab of ${name}`, { signal: AbortSignal.timeout(WAIT_MS) }).catch((error) => {
      if (!steals) throw error;
      return request(`tab of ${name}`, { steal: true });
    });
    const release = async (): Promise<void> => {
      await tab.release();
      await version.release();
    };
    return { ...tab, release };
  } catch (error) {
    await version.release();
    throw error;
  }
}

function request(name: string, options: LockOptions): Promise<Lock> {
  return new Promise((grant, refuse) => {
    const hold = (): Promise<void> =>
      new Promise((end) => {
        const stolen = new Promise<void>((resolve) => held.catch(() => resolve()));
        const release = async (): Promise<void> => {
          end();
          await held.catch(() => {});
        };
        grant({ isTakenOver: options.steal === true, stolen, release });
      });
    // The browser rejects this promise if it refuses the lock, and later if the lock is stolen.
    const held: Promise<unknown> = navigator.locks.request(name, options, hold);
    held.catch(refuse);
  });
}
