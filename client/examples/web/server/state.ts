// The answer to `GET /state`, which the stage shows.

export interface State {
  nodes: NodeState[];
  devices: DeviceState[];
}

export interface NodeState {
  dc: string;
  /** In the Raft group of the wallet. */
  role: "leader" | "follower" | "running" | "stopped";
  /** The number of encrypted writes on its disk. */
  count: number;
  /** The first bytes of the newest ones, in hex. */
  newest: string[];
}

export interface DeviceState {
  id: string;
  origin: string;
  isOnline: boolean;
}
