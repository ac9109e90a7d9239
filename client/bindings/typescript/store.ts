// The store of a wallet on IndexedDB.
//
// The client reads synchronously, so all rows are also in memory. A flush is one transaction, and a crash leaves the
// state of some flush. A failed flush undoes every write that is not stored, because later writes build on earlier ones.

import { causeOf, type Database, type StoredRow, textOf } from "./database.js";
import type { Row, Store } from "./facade.js";

/** A change, and the change that undoes it. */
interface Unflushed {
  change: StoredRow;
  undo: StoredRow;
}

export class IndexedDbStore implements Store {
  /** Rows by table and by the text of their key. */
  readonly #tables = new Map<string, Map<string, StoredRow & Row>>();
  #unflushed: Unflushed[] = [];
  /** The end of the queue of flushes. A failure passes along the queue. */
  #lastFlush = Promise.resolve();
  /** Why the store takes no further writes. */
  #refusal?: string;

  constructor(
    private readonly database: Database,
    rows: StoredRow[],
  ) {
    for (const row of rows) this.#apply(row);
  }

  get(table: string, key: Uint8Array): Uint8Array | undefined {
    return this.#tables.get(table)?.get(textOf(key))?.value;
  }

  scan(table: string, prefix: Uint8Array): Row[] {
    const start = textOf(prefix);
    const found: Row[] = [];
    for (const [key, row] of this.#tables.get(table) ?? []) {
      if (key.startsWith(start)) found.push(row);
    }
    return found;
  }

  write(changes: StoredRow[]): void {
    if (this.#refusal) throw new Error(this.#refusal);
    for (const change of changes) {
      const undo = { ...change, value: this.get(change.table, change.key) };
      this.#unflushed.push({ change, undo });
      this.#apply(change);
    }
  }

  flush(): Promise<void> {
    this.#lastFlush = this.#lastFlush.then(() => this.#flushNow());
    return this.#lastFlush;
  }

  /** Refuses later writes with this reason, stores the earlier ones if it can, and closes the database. */
  async close(reason: string): Promise<void> {
    this.#refusal ??= reason;
    // The calls that made these writes report a failure.
    await this.flush().catch(() => {});
    this.database.close();
  }

  async #flushNow(): Promise<void> {
    const changes = this.#unflushed.map(({ change }) => change);
    if (changes.length === 0) return;
    try {
      await this.database.write(this.database.isLost ? this.#allRows() : changes);
      this.#unflushed.splice(0, changes.length);
    } catch (error) {
      for (const { undo } of this.#unflushed.reverse()) this.#apply(undo);
      this.#unflushed = [];
      this.#lastFlush = Promise.resolve();
      throw new Error(`${causeOf(error)}; the wallet has returned to its last stored state`);
    }
  }

  #allRows(): StoredRow[] {
    return [...this.#tables.values()].flatMap((rows) => [...rows.values()]);
  }

  #apply({ table, key, value }: StoredRow): void {
    const rows = this.#tables.get(table) ?? new Map();
    this.#tables.set(table, rows);
    if (value) rows.set(textOf(key), { table, key, value });
    else rows.delete(textOf(key));
  }
}
