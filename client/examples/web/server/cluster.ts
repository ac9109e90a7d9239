// Runs `holdfast dev`, and stops and starts its nodes from outside, as an accident and an operator would.

import { type ChildProcess, execFile, spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { Disk } from "./disk.js";
import type { NodeState } from "./state.js";

const SHOWN_ENVELOPES = 5;
const POLL_MS = 500;

interface Node {
  name: string;
  dc: string;
  dir: string;
  /** Missing while it is stopped. */
  pid?: number;
}

/** The first line of `holdfast --json dev`. */
export interface Description {
  ca: string;
  endpoints: string[];
  nodes: Node[];
  issuer: { url: string };
}

interface Group {
  group: number;
  slots: number[];
  id: number;
  leader: string;
}

export class Cluster {
  /** The node that leads the group of the wallet that was written last. */
  #leader?: Node;
  readonly #restarted: ChildProcess[] = [];
  /** In the order of the nodes. */
  readonly #disks: Disk[];

  private constructor(
    private readonly program: string,
    private readonly dev: ChildProcess,
    readonly description: Description,
  ) {
    this.#disks = description.nodes.map((node) => new Disk(node.dir));
  }

  static async start(program: string): Promise<Cluster> {
    const dev = spawn(program, ["--json", "dev", "--issuer"]);
    let messages = "";
    dev.stderr.on("data", (text) => {
      messages += text;
    });
    await once(dev, "spawn");
    for await (const line of createInterface(dev.stdout)) return new Cluster(program, dev, JSON.parse(line));
    throw new Error(`the cluster has not started: ${messages}`);
  }

  /** Keeps reading the disks and asking for the leader, until the cluster ends. */
  async followLeader(): Promise<void> {
    while (this.dev.exitCode === null) {
      this.#leader = await this.#findLeader().catch(() => undefined);
      await sleep(POLL_MS);
    }
  }

  nodes(): NodeState[] {
    return this.description.nodes.map((node, at) => {
      const envelopes = this.#disks[at].envelopes();
      const newest = envelopes.slice(-SHOWN_ENVELOPES).reverse();
      const spaced = newest.map(({ ciphertext }) => ciphertext.replace(/.{4}/g, "$& "));
      return { dc: node.dc, role: this.#roleOf(node), count: envelopes.length, newest: spaced };
    });
  }

  /** Kills its process without a warning. */
  async stopLeader(): Promise<void> {
    const leader = await this.#findLeader();
    if (this.description.nodes.some((node) => !node.pid)) throw new Error("One data centre is stopped already.");
    if (!leader?.pid) throw new Error("There is no leader to stop. Wait for the election.");
    process.kill(leader.pid, "SIGKILL");
    leader.pid = undefined;
  }

  startStopped(): void {
    for (const node of this.description.nodes.filter((node) => !node.pid)) {
      const child = spawn(this.program, ["node", "--config", join(node.dir, "config.toml")], { stdio: "ignore" });
      this.#restarted.push(child);
      node.pid = child.pid;
    }
  }

  /** `holdfast dev` stops its own nodes, and removes their files. */
  async stop(): Promise<void> {
    for (const child of this.#restarted) child.kill("SIGKILL");
    if (this.dev.kill()) await once(this.dev, "exit");
  }

  #roleOf(node: Node): NodeState["role"] {
    if (!node.pid) return "stopped";
    if (!this.#leader?.pid) return "running";
    return node === this.#leader ? "leader" : "follower";
  }

  async #findLeader(): Promise<Node | undefined> {
    const { nodes } = this.description;
    const newest = this.#disks.map((disk) => disk.envelopes().at(-1));
    const wallet = newest[nodes.findIndex((node) => node.pid)]?.wallet;
    if (!wallet) return undefined;

    const slot = createHash("sha256").update("holdfast/1 slot\0").update(wallet, "hex").digest().readUInt16BE() >> 4;
    const owner = (await this.#admin("slots")).find(({ slots }) => slots.includes(slot));
    const group = (await this.#admin("groups")).find(({ id }) => id === owner?.group);
    return nodes.find((node) => node.name === group?.leader);
  }

  /** Each of the two commands gives half of the facts of a group. */
  async #admin(command: "slots" | "groups"): Promise<Group[]> {
    const directory = dirname(this.description.ca);
    const { stdout } = await promisify(execFile)(this.program, ["--json", "admin", command, "--dev", directory]);
    return JSON.parse(stdout).groups;
  }
}
