// One call over `fetch`: binary gRPC-Web to a node, or plain HTTP to an issuer, a verifier or an edge. The client in
// WebAssembly chooses the node, retries and sets deadlines.
//
// Messages pass through in pieces, so the client refuses one that is too large before it is buffered.

import { diagnose, type Party } from "./diagnosis.js";

const CONTENT_TYPE = "application/grpc-web";
/** A frame begins with one byte of flags and four of length. */
const PREFIX_BYTES = 5;
const TRAILERS_FLAG = 0x80;
const TRAILERS_MAX_BYTES = 64 << 10;

/** Returns the endpoint with its port. The client reports why anything else is invalid. */
export function withPort(endpoint: string): string {
  try {
    const { href, protocol, host, hostname, port } = new URL(endpoint);
    const usualPort = protocol === "http:" ? 80 : 443;
    return href === `${protocol}//${host}/` ? `${protocol}//${hostname}:${port || usualPort}` : endpoint;
  } catch {
    return endpoint;
  }
}

export class Call {
  readonly #abort = new AbortController();
  readonly #parts: AsyncGenerator<string | Uint8Array, undefined>;

  /** `headers` has the lines `name: value`. With a `method`, the call is plain HTTP. */
  constructor(url: string, headers: string[], body: Uint8Array<ArrayBuffer>, method?: string) {
    const given = Object.fromEntries(headers.map((line) => line.split(/: (.*)/, 2)));
    const all = { ...given, "content-type": `${CONTENT_TYPE}+proto`, "x-grpc-web": "1" };
    const { signal } = this.#abort;
    this.#parts = method
      ? exchangePlain(url, { method, headers: given, body: method === "GET" ? null : body, signal })
      : exchange(url, { method: "POST", headers: all, body, signal, redirect: "error" });
  }

  /** Returns the lines of the headers, then pieces of messages, then the lines of the trailers, then nothing. */
  async next(): Promise<string | Uint8Array | undefined> {
    return (await this.#parts.next()).value;
  }

  abort(): void {
    this.#abort.abort();
  }
}

async function send(party: Party, url: string, request: RequestInit): Promise<Response> {
  try {
    return await fetch(url, request);
  } catch (error) {
    throw request.signal?.aborted ? error : new Error(await diagnose(party, url, error));
  }
}

/** After a garbage collection, Node.js can miss the signal, and would keep the connection and the process alive. */
function readerOf(body: ReadableStream<Uint8Array>, { signal }: RequestInit): ReadableStreamDefaultReader<Uint8Array> {
  const reader = body.getReader();
  const cancel = (): void => void reader.cancel().catch(() => {});
  if (signal?.aborted) cancel();
  signal?.addEventListener("abort", cancel);
  return reader;
}

/** The first line of the headers has the status. */
async function* exchangePlain(url: string, request: RequestInit): AsyncGenerator<string | Uint8Array, undefined> {
  const rules: RequestInit = { redirect: "manual", credentials: "omit", referrerPolicy: "no-referrer", cache: "no-store" };
  const { type, status, headers, body } = await send("server", url, { ...request, ...rules });
  if (type === "opaqueredirect") throw new Error("it redirects, and browsers hide the target");
  yield [["status", status], ...headers].map((header) => header.join(": ")).join("\n");
  const reader = body && readerOf(body, request);
  for (let piece; (piece = (await reader?.read())?.value); ) yield piece;
}

async function* exchange(url: string, request: RequestInit): AsyncGenerator<string | Uint8Array, undefined> {
  const { status, headers, body } = await send("node", url, request);
  const isComplete = headers.has("grpc-status");
  // The client tells the refusal of a proxy from its outage.
  if (!isComplete && status >= 300) return void (yield `status: ${status}`);
  if (!isComplete && !headers.get("content-type")?.startsWith(CONTENT_TYPE)) {
    throw new Error(`the answer has HTTP status ${status} and is not gRPC-Web; check the endpoint and its proxy`);
  }
  yield Array.from(headers, (header) => header.join(": ")).join("\n");
  if (!isComplete && body) yield* readFrames(readerOf(body, request));
}

async function* readFrames(body: ReadableStreamDefaultReader<Uint8Array>): AsyncGenerator<string | Uint8Array> {
  let held: Uint8Array = new Uint8Array();
  /** Bytes that the current message still has. */
  let left = 0;
  for (;;) {
    if (left === 0 && held.length >= PREFIX_BYTES) {
      const end = PREFIX_BYTES + new DataView(held.buffer, held.byteOffset).getUint32(1);
      if (held[0] < TRAILERS_FLAG) {
        left = end;
      } else if (end > TRAILERS_MAX_BYTES) {
        throw new Error("the trailers of the answer are too large");
      } else if (held.length >= end) {
        // Only a response that was read to its end leaves an HTTP/1.1 connection open.
        await body.read();
        return yield new TextDecoder().decode(held.subarray(PREFIX_BYTES, end));
      }
    }
    if (left > 0 && held.length > 0) {
      const piece = held.subarray(0, left);
      [held, left] = [held.subarray(piece.length), left - piece.length];
      yield piece;
      continue;
    }
    const { value } = await body.read();
    if (!value) throw new Error("the answer ended early");
    const joined = new Uint8Array(held.length + value.length);
    joined.set(held);
    joined.set(value, held.length);
    held = joined;
  }
}
