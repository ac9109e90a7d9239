// Starts the WebAssembly module at its first use, and calls its functions.

import initAsync, * as wasm from "./holdfast_wasm.js";
import { base64 } from "./module.js";

let isReady = false;
let started: Promise<void> | undefined;

function bytes(): Uint8Array<ArrayBuffer> {
  const text = atob(base64);
  const bytes = new Uint8Array(text.length);
  for (let at = 0; at < text.length; at++) bytes[at] = text.charCodeAt(at);
  return bytes;
}

/** Compiles the WebAssembly without blocking. Otherwise the first call of the package compiles it. */
export async function init(): Promise<void> {
  if (!isReady) await (started ??= start());
}

async function start(): Promise<void> {
  const module = await WebAssembly.compile(bytes());
  try {
    // In one step, so that no synchronous call makes a second instance meanwhile.
    wasm.initSync({ module });
  } catch {
    // Chromium refuses that for a build without optimisation, which has more than 8 MB.
    await initAsync({ module_or_path: module });
  }
  isReady = true;
}

/** @internal */
export function core(): typeof wasm {
  if (!isReady) wasm.initSync({ module: bytes() });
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
