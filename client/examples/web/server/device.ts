// The site of one device: the app, and a proxy to the nodes. Each device has its own origin, and so its own storage.
//
// The proxy checks the nodes' certificates, so the browser needs none. It sees only ciphertext, like the nodes.

import { readFileSync } from "node:fs";
import type { IncomingMessage, ServerResponse } from "node:http";
import { request as requestTls } from "node:https";
import { pipeline } from "node:stream";
import type { Description } from "./cluster.js";
import { sendFile, serve } from "./http.js";

export class Device {
  origin = "";
  isOnline = true;
  /** The index of the node that gets the calls, until it fails. */
  #node = 0;
  readonly #calls = new Set<ServerResponse>();
  readonly #ca: Buffer;

  private constructor(
    readonly id: string,
    private readonly cluster: Description,
  ) {
    this.#ca = readFileSync(cluster.ca);
  }

  static async start(id: string, cluster: Description): Promise<Device> {
    const device = new Device(id, cluster);
    const policy = `script-src 'self' 'wasm-unsafe-eval'; connect-src 'self' ${cluster.issuer.url}`;
    device.origin = await serve(policy, (path, request, response) => device.#handle(path, request, response));
    return device;
  }

  /** Cuts or restores its calls. The app itself still loads, as an installed one would. */
  setOnline(isOnline: boolean): void {
    this.isOnline = isOnline;
    if (!isOnline) for (const call of this.#calls) call.destroy();
  }

  async #handle(path: string, request: IncomingMessage, response: ServerResponse): Promise<void> {
    if (request.method !== "POST") return sendFile(path === "/" ? "/app/index.html" : path, response);
    if (!this.isOnline) return void response.destroy();
    if (path !== "/offer") return this.#forward(path, request, response);
    const offer = await fetch(`${this.cluster.issuer.url}/control/offers`, { method: "POST" });
    response.end(await offer.text());
  }

  #forward(path: string, request: IncomingMessage, response: ServerResponse): void {
    const node = this.#node;
    const { endpoints } = this.cluster;
    const call = requestTls(endpoints[node], { path, method: "POST", headers: request.headers, ca: this.#ca }, (answer) => {
      response.writeHead(answer.statusCode ?? 502, answer.headers);
      pipeline(answer, response, () => {});
    });
    call.on("error", () => {
      // The client repeats the call, which then goes to the next node.
      this.#node = (node + 1) % endpoints.length;
      response.destroy();
    });
    request.pipe(call);

    this.#calls.add(response);
    response.on("close", () => {
      this.#calls.delete(response);
      if (!response.writableFinished) call.destroy();
    });
  }
}
