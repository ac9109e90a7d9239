// A wallet's place in a browser: its rows and its device's keys in one IndexedDB database.
//
// The client reads synchronously, so all rows are also in memory. A flush is one transaction, and a crash leaves the
// state of some flush. A Web Lock keeps other tabs out, because they would not see the rows in memory.

import { HoldfastError } from "./errors.js";
import { Protection, type Row, type RowChange, Storage, type Store } from "./facade.js";
import { init } from "./core.js";
import { generateKeys, type KeyPairs, protect } from "./webcrypto.js";

const ROWS = "rows";
const KEYS = "keys";
const DEVICE = "device";
const LOCK_WAIT_MS = 1000;

/** The storage and the keys of one wallet on this browser. Scripts can use the keys, but cannot export them. */
export class IndexedDbProfile {
  readonly #close: () => Promise<void>;

  private constructor(
    readonly storage: Storage,
    readonly protection: Protection,
    /** Whether no wallet was begun here. */
    readonly isEmpty: boolean,
    close: () => Promise<void>,
  ) {
    this.#close = close;
  }

  /** Opens the profile with this name, or makes it. Fails with `storage_busy` while it is open, also in another tab. */
  static async open(name: string): Promise<IndexedDbProfile> {
    const release = await lock(name);
    let database: IDBDatabase | undefined;
    const close = () => (database?.close(), release());
    try {
      await init();
      const opening = indexedDB.open(fullName(name), 1);
      opening.onupgradeneeded = () => [ROWS, KEYS].forEach((store) => opening.result.createObjectStore(store));
      database = await resultOf(opening);
      const protection = await protect(await loadKeys(database));
      const rows: RowChange[] = await resultOf(database.transaction(ROWS).objectStore(ROWS).getAll());
      return new IndexedDbProfile(Storage.custom(new IndexedDbStore(database, rows)), protection, rows.length === 0, close);
    } catch (error) {
      await close();
      throw storageError(error);
    }
  }

  /** Deletes a closed profile with its keys. Revoke its device as well. */
  static async delete(name: string): Promise<void> {
    const release = await lock(name);
    try {
      await resultOf(indexedDB.deleteDatabase(fullName(name)));
    } catch (error) {
      throw storageError(error);
    } finally {
      await release();
    }
  }

  /** Lets another tab open the profile. Close the wallet first. */
  close(): Promise<void> {
    return this.#close();
  }
}

class IndexedDbStore implements Store {
  /** Rows by table and by the text of their key. */
  readonly #tables = new Map<string, Map<string, Row>>();
  readonly #unflushed: RowChange[] = [];
  #lastFlush = Promise.resolve();

  constructor(
    private readonly database: IDBDatabase,
    rows: RowChange[],
  ) {
    rows.forEach((row) => this.#apply(row));
  }

  get(table: string, key: Uint8Array): Uint8Array | undefined {
    return this.#tables.get(table)?.get(text(key))?.value;
  }

  scan(table: string, prefix: Uint8Array): Row[] {
    const [start, found]: [string, Row[]] = [text(prefix), []];
    this.#tables.get(table)?.forEach((row, key) => key.startsWith(start) && found.push(row));
    return found;
  }

  write(changes: RowChange[]): void {
    for (const change of changes) {
      this.#apply(change);
      this.#unflushed.push(change);
    }
  }

  /** After a failure, the next flush writes the same changes again. */
  flush(): Promise<void> {
    const flush = async () => {
      const changes = [...this.#unflushed];
      if (changes.length === 0) return;
      await change(this.database, ROWS, (rows) => {
        for (const row of changes) {
          const key = [row.table, text(row.key)];
          if (row.value) rows.put(row, key);
          else rows.delete(key);
        }
      });
      this.#unflushed.splice(0, changes.length);
    };
    return (this.#lastFlush = this.#lastFlush.then(flush, flush));
  }

  #apply({ table, key, value }: RowChange): void {
    const rows = this.#tables.get(table) ?? new Map<string, Row>();
    this.#tables.set(table, rows);
    if (value) rows.set(text(key), { key, value });
    else rows.delete(text(key));
  }
}

const text = (key: Uint8Array) => String.fromCharCode(...key);
const fullName = (name: string) => `holdfast/${name}`;

async function loadKeys(database: IDBDatabase): Promise<KeyPairs> {
  const stored = await resultOf(database.transaction(KEYS).objectStore(KEYS).get(DEVICE));
  if (stored !== undefined) return stored;
  const keys = await generateKeys();
  await change(database, KEYS, (store) => store.add(keys, DEVICE));
  return keys;
}

/** Returns the function that releases the lock. */
async function lock(name: string): Promise<() => Promise<void>> {
  if (typeof name !== "string") throw new TypeError("IndexedDbProfile: name must be a string");
  if (!globalThis.navigator?.locks || !globalThis.indexedDB) {
    throw new HoldfastError("usage", "usage", "a profile needs IndexedDB and Web Locks: open it in a browser, on a page with HTTPS");
  }
  return new Promise((resolve, reject) => {
    // A page that was just reloaded may still hold the lock for a moment.
    const held = navigator.locks.request(fullName(name), { signal: AbortSignal.timeout(LOCK_WAIT_MS) }, () => {
      return new Promise<void>((release) => resolve(async () => (release(), void (await held))));
    });
    held.catch((error) => {
      const message = `the profile ${JSON.stringify(name)} is open here or in another tab: close it there`;
      reject(error?.name === "TimeoutError" ? new HoldfastError("unavailable", "storage_busy", message) : storageError(error));
    });
  });
}

/** Completes when the transaction is on disk. */
function change(database: IDBDatabase, store: string, make: (store: IDBObjectStore) => void): Promise<void> {
  return new Promise((resolve, reject) => {
    const transaction = database.transaction(store, "readwrite", { durability: "strict" });
    transaction.oncomplete = () => resolve();
    transaction.onabort = () => reject(transaction.error ?? new Error("IndexedDB has aborted the transaction"));
    try {
      make(transaction.objectStore(store));
    } catch (error) {
      // Otherwise the requests before the failed one would be committed.
      transaction.abort();
      throw error;
    }
  });
}

function resultOf<T>(request: IDBRequest<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error);
  });
}

function storageError(error: unknown): HoldfastError {
  return error instanceof HoldfastError ? error : new HoldfastError("unavailable", "storage_failed", `use IndexedDB: ${error}`);
}
