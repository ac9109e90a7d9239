// Reads a node's files as a thief would, and finds the envelopes in them. docs/internals/formats.md has their layout.

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

const MAGIC = "HFev";
const PURPOSE_AT = 7;
const WALLET_AT = 8;
const WALLET_BYTES = 32;
const HEADER_BYTES = 68;
const CIPHERTEXT_AT = 132;
const SHOWN_BYTES = 24;
/** A node encrypts each record once more, although its device has encrypted it already. */
const PURPOSE_OF_NODE = 3;
/** RocksDB begins each block of its write-ahead log with a header. */
const BLOCK_BYTES = 32768;
const BLOCK_HEADER_BYTES = 7;

/** In hex. */
export interface Envelope {
  wallet: string;
  /** Only its start. */
  ciphertext: string;
}

export class Disk {
  /** By header, because the Raft log and the state each have a copy, and a new leader may repeat a write. */
  readonly #found = new Map<string, Envelope>();

  constructor(private readonly nodeDirectory: string) {}

  /**
   * The envelopes that have arrived in the write-ahead log, oldest first. Call it often: a restart moves them to
   * compressed files, and this class then only remembers them.
   */
  envelopes(): Envelope[] {
    const bytes = readLogs(join(this.nodeDirectory, "data", "db"));
    for (let at = bytes.indexOf(MAGIC); at >= 0; at = bytes.indexOf(MAGIC, at + 1)) {
      const envelope = bytes.subarray(at, at + CIPHERTEXT_AT + SHOWN_BYTES);
      if (envelope.length < CIPHERTEXT_AT + SHOWN_BYTES || envelope[PURPOSE_AT] !== PURPOSE_OF_NODE) continue;
      const wallet = envelope.toString("hex", WALLET_AT, WALLET_AT + WALLET_BYTES);
      const ciphertext = envelope.toString("hex", CIPHERTEXT_AT);
      this.#found.set(envelope.toString("hex", 0, HEADER_BYTES), { wallet, ciphertext });
    }
    return [...this.#found.values()];
  }
}

function readLogs(database: string): Buffer {
  try {
    const logs = readdirSync(database).filter((name) => name.endsWith(".log"));
    return Buffer.concat(logs.sort().flatMap((name) => blocksOf(readFileSync(join(database, name)))));
  } catch (error) {
    // The node has just replaced a log.
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return Buffer.alloc(0);
    throw error;
  }
}

function blocksOf(log: Buffer): Buffer[] {
  const blocks: Buffer[] = [];
  for (let at = 0; at < log.length; at += BLOCK_BYTES) blocks.push(log.subarray(at + BLOCK_HEADER_BYTES, at + BLOCK_BYTES));
  return blocks;
}
