// The IndexedDB database of a profile: the rows of its wallet, the keys of its device, and the mark of its owner.

import { generateKeys, type KeyPairs } from "./webcrypto.js";

const ROWS = "rows";
const KEYS = "keys";
const DEVICE = "device";
/** Changes with each takeover. The former tab may hear of that late, so each of its writes compares this mark. */
const OWNER = "owner";

export const TAKEN_OVER = "another tab has taken the profile over; use that tab, or open the profile here again";

export interface StoredRow {
  table: string;
  key: Uint8Array;
  /** A change without a value removes the row. */
  value?: Uint8Array;
}

export class Database {
  /** Missing after the browser has closed it, as it does when site data is cleared. */
  #connection?: IDBDatabase;

  private constructor(
    private readonly name: string,
    readonly keys: KeyPairs,
    private readonly owner: string | undefined,
  ) {}

  /** Opens the database, or creates it with new keys. Returns it with its rows. */
  static async open(name: string, takesOver: boolean): Promise<{ database: Database; rows: StoredRow[] }> {
    const connection = await connect(name);
    try {
      if (takesOver) await change(connection, (_, keys) => keys.put(crypto.randomUUID(), OWNER));
      const reading = connection.transaction([ROWS, KEYS]);
      const [rows, storedKeys, owner] = await Promise.all([
        resultOf<StoredRow[]>(reading.objectStore(ROWS).getAll()),
        resultOf<KeyPairs | undefined>(reading.objectStore(KEYS).get(DEVICE)),
        resultOf<string | undefined>(reading.objectStore(KEYS).get(OWNER)),
      ]);
      const pairs = storedKeys ?? (await generateKeys());
      if (!storedKeys) await change(connection, (_, keys) => keys.add(pairs, DEVICE));

      const database = new Database(name, pairs, owner);
      database.#use(connection);
      return { database, rows };
    } catch (error) {
      connection.close();
      throw error;
    }
  }

  static async delete(name: string): Promise<void> {
    await resultOf(indexedDB.deleteDatabase(name));
  }

  /** Whether the browser may have deleted the database. */
  get isLost(): boolean {
    return !this.#connection;
  }

  /** Writes changes in one transaction. If the database `isLost`, they must be all rows, which replace its content. */
  async write(changes: StoredRow[]): Promise<void> {
    const { isLost } = this;
    const connection = this.#connection ?? (await connect(this.name));
    let isTakenOver = false;
    try {
      await change(connection, (rows, keys) => {
        const owner = keys.get(OWNER);
        owner.onsuccess = () => {
          isTakenOver = owner.result !== undefined && owner.result !== this.owner;
          if (isTakenOver) keys.transaction.abort();
        };
        if (isLost) {
          rows.clear();
          keys.put(this.keys, DEVICE);
        }
        for (const row of changes) {
          const key = [row.table, textOf(row.key)];
          if (row.value) rows.put(row, key);
          else rows.delete(key);
        }
      });
    } catch (error) {
      if (isLost) connection.close();
      throw isTakenOver ? new Error(TAKEN_OVER) : error;
    }
    if (isLost) this.#use(connection);
  }

  close(): void {
    this.#connection?.close();
  }

  #use(connection: IDBDatabase): void {
    this.#connection = connection;
    connection.onclose = () => {
      this.#connection = undefined;
    };
  }
}

export function textOf(key: Uint8Array): string {
  return String.fromCharCode(...key);
}

/** The cause of a failure. Chromium's error for a full storage has no message. */
export function causeOf(error: unknown): string {
  const { name, message } = error as Error;
  if (name === "QuotaExceededError") return "the browser's storage is full (QuotaExceededError); free space on this device";
  return name === "Error" ? message : `${name}: ${message}`;
}

function connect(name: string): Promise<IDBDatabase> {
  const opening = indexedDB.open(name, 1);
  opening.onupgradeneeded = () => {
    opening.result.createObjectStore(ROWS);
    opening.result.createObjectStore(KEYS);
  };
  return resultOf(opening);
}

/** Completes when the transaction is on disk. */
function change(connection: IDBDatabase, make: (rows: IDBObjectStore, keys: IDBObjectStore) => void): Promise<void> {
  return new Promise((resolve, reject) => {
    const transaction = connection.transaction([ROWS, KEYS], "readwrite", { durability: "strict" });
    transaction.oncomplete = () => resolve();
    transaction.onabort = () => reject(transaction.error ?? new Error("IndexedDB has aborted the transaction"));
    try {
      make(transaction.objectStore(ROWS), transaction.objectStore(KEYS));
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
