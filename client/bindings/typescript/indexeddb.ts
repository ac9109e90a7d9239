// A wallet's place in a browser: its store and its device's keys, under a lock.

import { init } from "./core.js";
import { causeOf, Database, TAKEN_OVER } from "./database.js";
import { HoldfastError } from "./errors.js";
import { type Protection, Storage } from "./facade.js";
import { type Lock, lockProfile } from "./lock.js";
import { IndexedDbStore } from "./store.js";
import { protect } from "./webcrypto.js";

/** The storage and the keys of one wallet on this browser. Scripts can use the keys, but cannot export them. */
export class IndexedDbProfile {
  readonly storage: Storage;
  /** Resolves when another tab has taken the profile over. This tab can then store nothing, so close its wallet. */
  readonly takenOver: Promise<void>;
  /** Lets another tab open the profile. Close the wallet first. */
  readonly close: () => Promise<void>;

  private constructor(
    store: IndexedDbStore,
    lock: Lock,
    readonly protection: Protection,
    /** Whether no wallet was begun here. */
    readonly isEmpty: boolean,
  ) {
    const close = (reason: string): Promise<void> => store.close(reason).then(lock.release);
    this.storage = Storage.custom(store);
    this.takenOver = lock.stolen.then(() => close(TAKEN_OVER));
    this.close = () => close("the profile is closed; open it again");
  }

  /**
   * Opens the profile with this name, or makes it. While it is open, here or in another tab, this fails with
   * `storage_busy`, unless `takeOver` is set.
   */
  static async open(name: string, options: { takeOver?: boolean } = {}): Promise<IndexedDbProfile> {
    const fullName = fullNameOf(name);
    const takesOver = options?.takeOver === true;
    // Before the lock, so that a tab that cannot start takes nothing from another.
    await init();

    let lock: Lock | undefined;
    let store: IndexedDbStore | undefined;
    try {
      lock = await lockProfile(fullName, takesOver);
      const { database, rows } = await Database.open(fullName, lock.isTakenOver);
      store = new IndexedDbStore(database, rows);
      return new IndexedDbProfile(store, lock, await protect(database.keys), rows.length === 0);
    } catch (error) {
      await store?.close(causeOf(error));
      await lock?.release();
      throw explain(name, error);
    }
  }

  /** Deletes a closed profile with its keys. Revoke its device as well. */
  static async delete(name: string): Promise<void> {
    const fullName = fullNameOf(name);
    let lock: Lock | undefined;
    try {
      lock = await lockProfile(fullName, false);
      await Database.delete(fullName);
    } catch (error) {
      throw explain(name, error);
    } finally {
      await lock?.release();
    }
  }
}

function fullNameOf(name: string): string {
  if (typeof name !== "string") throw new TypeError("IndexedDbProfile: name must be a string");
  return `holdfast/${name}`;
}

function explain(name: string, error: unknown): HoldfastError {
  if (error instanceof HoldfastError) return error;
  if ((error as Error).name === "TimeoutError") {
    const message = `the profile ${JSON.stringify(name)} is open here or in another tab: close it there, or open it with takeOver`;
    return new HoldfastError("unavailable", "storage_busy", message);
  }
  return new HoldfastError("unavailable", "storage_failed", `use IndexedDB: ${causeOf(error)}`);
}
