// Starts a cluster, a site for each device, and the stage with its controls: server.js [HOLDFAST_PROGRAM]

import { Cluster } from "./cluster.js";
import { Device } from "./device.js";
import { sendFile, serve } from "./http.js";
import type { State } from "./state.js";

const cluster = await Cluster.start(process.argv[2] ?? "holdfast");
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => cluster.stop().then(() => process.exit()));

const devices = await Promise.all(["phone", "tablet", "new-phone"].map((id) => Device.start(id, cluster.description)));

const controls = new Map<string, () => unknown>();
controls.set("/stop-leader", () => cluster.stopLeader());
controls.set("/start-stopped", () => cluster.startStopped());
for (const device of devices) {
  controls.set(`/devices/${device.id}/online`, () => device.setOnline(true));
  controls.set(`/devices/${device.id}/offline`, () => device.setOnline(false));
}

function state(): State {
  return { nodes: cluster.nodes(), devices: devices.map(({ id, origin, isOnline }) => ({ id, origin, isOnline })) };
}

const frames = devices.map((device) => device.origin).join(" ");
const origin = await serve(`frame-src ${frames}; frame-ancestors 'none'`, async (path, request, response) => {
  const control = controls.get(path);
  if (control && request.method === "POST") {
    await control();
    response.end();
  } else if (path === "/state") {
    response.end(JSON.stringify(state()));
  } else {
    await sendFile(path === "/" ? "/stage/index.html" : path, response);
  }
});

console.log(`Open ${origin} in your browser. Ctrl-C ends the demo, and deletes its data.`);
await cluster.followLeader();
