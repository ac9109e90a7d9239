// Starts the WebAssembly module at its first use, and calls its functions.

import { HoldfastError } from "./errors.js";
import * as wasm from "./holdfast_wasm.js";

/** The address of a `.wasm` file of the package, the response to a request for it, or its content. */
export type WasmSource = string | URL | Response | Promise<Response> | BufferSource;

/** Where an entry point has its module. */
let ownSource: () => URL | Uint8Array<ArrayBuffer>;
let isReady = false;
let started: Promise<void> | undefined;

/** @internal */
export function setEmbeddedModule(base64: string): void {
  ownSource = () => {
    const text = atob(base64);
    const bytes = new Uint8Array(text.length);
    for (let at = 0; at < text.length; at++) bytes[at] = text.charCodeAt(at);
    return bytes;
  };
}

/** @internal In a bundle that is no ES module, `locate` fails, and the app gives `init` the address. */
export function setModuleFile(locate: () => URL): void {
  ownSource ??= () => {
    const url = locate();
    // Node.js cannot fetch a file. An import of `node:fs` would disturb bundlers.
    const files = url.protocol === "file:" && (globalThis as NodeGlobals).process?.getBuiltinModule?.("node:fs");
    return files ? files.readFileSync(url) : url;
  };
}

interface NodeGlobals {
  process?: { getBuiltinModule?(name: "node:fs"): { readFileSync(url: URL): Uint8Array<ArrayBuffer> } };
}

/**
 * Loads the WebAssembly without blocking, from `source` or from the entry point's own place. A file is compiled while it
 * downloads. After a failure, the next call tries again.
 */
export async function init(source?: WasmSource): Promise<void> {
  if (isReady) return;
  started ??= start(source).catch((error) => {
    started = undefined;
    throw loadError(error);
  });
  await started;
}

async function start(source?: WasmSource): Promise<void> {
  const module = await compile(source ?? ownSource());
  // In one step, so that no synchronous call makes a second instance meanwhile.
  wasm.initSync({ module });
  isReady = true;
}

async function compile(source: WasmSource): Promise<WebAssembly.Module> {
  const found = await (typeof source === "string" || source instanceof URL ? fetch(source) : source);
  if (!("headers" in found)) return WebAssembly.compile(found);
  const type = found.headers.get("content-type") ?? "";
  if (!found.ok || type.startsWith("text/html")) {
    throw new Error(`${found.url} is no .wasm file (HTTP status ${found.status})`);
  }
  // Browsers stream only this type.
  return type === "application/wasm" ? WebAssembly.compileStreaming(found) : WebAssembly.compile(await found.arrayBuffer());
}

function loadError(error: unknown): HoldfastError {
  const isRefused = [WebAssembly.CompileError, WebAssembly.LinkError, EvalError].some((kind) => error instanceof kind);
  if (!isRefused) return new HoldfastError("unavailable", "unavailable", `load the WebAssembly: ${error}; check the address that init gets`);
  const message = /CSP|unsafe-eval/.test(String(error))
    ? "the content security policy forbids WebAssembly: add 'wasm-unsafe-eval' to script-src"
    : `load the WebAssembly: use the file of this entry point and version: ${error}`;
  return new HoldfastError("usage", "usage", message);
}

/** @internal */
export function core(): typeof wasm {
  if (isReady) return wasm;
  const module = ownSource();
  if (module instanceof URL) throw new HoldfastError("usage", "usage", "the WebAssembly is not loaded yet: await init() first");
  try {
    wasm.initSync({ module });
  } catch (error) {
    throw loadError(error);
  }
  isReady = true;
  return wasm;
}

export function call<T>(name: string, given: object): T {
  return core().call(name, given);
}

export async function callAsync<T>(name: string, given: object, signal?: AbortSignal): Promise<T> {
  if (signal !== undefined && !(signal instanceof AbortSignal)) throw new TypeError(`${name}: signal must be an AbortSignal`);
  if (!isReady) await init();
  signal?.throwIfAborted();
  let abort!: () => void;
  const stop = new Promise((_, reject) => (abort = () => reject(signal?.reason)));
  stop.catch(() => {});
  signal?.addEventListener("abort", abort);
  try {
    return await wasm.callAsync(name, given, stop);
  } finally {
    signal?.removeEventListener("abort", abort);
    // WebAssembly holds a promise until it has settled.
    abort();
  }
}
