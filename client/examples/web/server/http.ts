// A web server on a free port of the loopback address.

import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";

export type Handler = (path: string, request: IncomingMessage, response: ServerResponse) => Promise<void>;

const TYPES: Record<string, string> = { html: "text/html", css: "text/css", js: "text/javascript", wasm: "application/wasm" };

/** Returns the origin. Its pages may reach only that origin, and those that `policy` adds. */
export async function serve(policy: string, handle: Handler): Promise<string> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const host = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const origin = `http://${host}`;

  server.on("request", async (request, response) => {
    // Pages of other sites must not stop a node.
    const isForeign = request.headers.host !== host || (request.method === "POST" && request.headers.origin !== origin);
    if (isForeign) return void response.writeHead(403).end(`Open ${origin}`);

    response.setHeader("content-security-policy", `default-src 'self'; img-src data:; ${policy}`);
    try {
      await handle(new URL(request.url ?? "", origin).pathname, request, response);
    } catch (error) {
      response.writeHead(500, { "content-type": "text/plain; charset=utf-8" }).end((error as Error).message);
    }
  });
  return origin;
}

/** Sends a file of the build, such as `/app/main.js`. */
export async function sendFile(path: string, response: ServerResponse): Promise<void> {
  const [, ending] = path.match(/^\/\w+\/\w+\.(\w+)$/) ?? [];
  const content = ending && (await readFile(new URL(`.${path}`, import.meta.url)).catch(() => undefined));
  if (content) response.writeHead(200, { "content-type": TYPES[ending] }).end(content);
  else response.writeHead(404).end();
}
