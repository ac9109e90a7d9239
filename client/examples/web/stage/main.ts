// The page around the devices. It shows the nodes, and causes the accidents. It has no access to a wallet.

import { element, fill, find, onClick, report } from "../app/ui.js";
import type { DeviceState, NodeState, State } from "../server/state.js";

const REFRESH_MS = 400;
const UNREACHABLE = "The demo does not answer. Start it again with make demo-web.";

let state: State = { nodes: [], devices: [] };

async function control(path: string): Promise<void> {
  const response = await fetch(path, { method: "POST" });
  if (!response.ok) throw new Error(await response.text());
  await refresh();
}

async function refresh(): Promise<void> {
  state = await (await fetch("/state")).json();
  fill("#nodes", state.nodes.map(renderNode));
  const stopped = stoppedNode();
  find<HTMLButtonElement>("#outage").disabled = state.nodes.every((node) => node.count === 0);
  find("#outage").textContent = stopped ? `Start ${stopped.dc} again` : "Stop the leader’s data centre";
}

function stoppedNode(): NodeState | undefined {
  return state.nodes.find((node) => node.role === "stopped");
}

function renderNode({ dc, role, count, newest }: NodeState): HTMLElement {
  return element(
    `li.${role}`,
    element("div.row", element("h3", `Data centre ${dc}`), element("span.label", role)),
    element("div.bytes", ...newest.map((bytes) => element("code", bytes))),
    element("p", count === 0 ? "No wallet yet" : `The newest of ${count} encrypted writes`),
  );
}

function showDevice({ id, origin, isOnline }: DeviceState): void {
  const frame = find<HTMLIFrameElement>(`#${id} iframe`);
  frame.src = `${origin}/?name=${encodeURIComponent(frame.title)}`;
  const online = find<HTMLInputElement>(`#${id} input`);
  online.checked = isOnline;
  online.onchange = () => control(`/devices/${id}/${online.checked ? "online" : "offline"}`).catch(report);
}

/** The lost phone keeps running, as it would in the hands of a thief. */
function showPhone(): void {
  const isNew = sessionStorage.phone === "new";
  find("#phone").hidden = isNew;
  find("#new-phone").hidden = !isNew;
  if (sessionStorage.phone) {
    find("#phone h2").textContent = "Lost phone";
    find("#phone .swap").textContent = "See the new one";
  }
}

await refresh();
for (const device of state.devices) showDevice(device);
showPhone();

onClick("#outage", () => control(stoppedNode() ? "/start-stopped" : "/stop-leader"));
onClick(".swap", () => {
  sessionStorage.phone = sessionStorage.phone === "new" ? "lost" : "new";
  showPhone();
  find(".device:not([hidden]) .swap").focus();
});

const paper = find<HTMLInputElement>("#paper");
paper.value = sessionStorage.paper ?? "";
paper.oninput = () => sessionStorage.setItem("paper", paper.value);

for (;;) {
  await new Promise((resolve) => setTimeout(resolve, REFRESH_MS));
  await refresh().catch(() => report(UNREACHABLE));
}
