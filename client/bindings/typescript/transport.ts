// One gRPC call as binary gRPC-Web over `fetch`. The client in WebAssembly chooses the node, retries and sets deadlines.
//
// Messages pass through in pieces, so the client refuses one that is too large before it is buffered.

const CONTENT_TYPE = "application/grpc-web";
/** A frame begins with one byte of flags and four of length. */
const PREFIX_BYTES = 5;
const TRAILERS_FLAG = 0x80;
const TRAILERS_MAX_BYTES = 64 << 10;

/** Returns the endpoint as `https://HOST:PORT`. The client reports why anything else is invalid. */
export function withPort(endpoint: string): string {
  try {
    const { href, host, hostname, port } = new URL(endpoint);
    return href === `https://${host}/` ? `https://${hostname}:${port || 443}` : endpoint;
  } catch {
    return endpoint;
  }
}

export class Call {
  readonly #abort = new AbortController();
  readonly #parts: AsyncGenerator<string | Uint8Array, undefined>;

  /** `headers` has the lines `name: value`. */
  constructor(url: string, headers: string[], body: Uint8Array<ArrayBuffer>) {
    const pairs = headers.map((line) => line.split(/: (.*)/, 2));
    const all = { ...Object.fromEntries(pairs), "content-type": `${CONTENT_TYPE}+proto`, "x-grpc-web": "1" };
    this.#parts = exchange(url, { method: "POST", headers: all, body, signal: this.#abort.signal, redirect: "error" });
  }

  /** Returns the lines of the headers, then pieces of messages, then the lines of the trailers, then nothing. */
  async next(): Promise<string | Uint8Array | undefined> {
    return (await this.#parts.next()).value;
  }

  abort(): void {
    this.#abort.abort();
  }
}

async function* exchange(url: string, request: RequestInit): AsyncGenerator<string | Uint8Array, undefined> {
  const { status, headers, body } = await fetch(url, request).catch((error) => {
    const advice = "location" in globalThis ? "; check that the node is up and allows this origin" : "";
    throw new Error(`${error.cause?.message || error.cause?.code || error.message}${advice}`);
  });
  const isComplete = headers.has("grpc-status");
  if (!isComplete && !headers.get("content-type")?.startsWith(CONTENT_TYPE)) {
    throw new Error(`the answer has HTTP status ${status} and is not gRPC-Web; check the endpoint and its proxy`);
  }
  yield Array.from(headers, (header) => header.join(": ")).join("\n");
  if (!isComplete && body) yield* readFrames(body.getReader());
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
