// Ties objects of JavaScript to those in WebAssembly, which calls these functions.

import type { Handle } from "./holdfast_wasm.js";

/** Prototypes by the names of their classes. */
export const classes = new Map<string, object>();
const handles = new WeakMap<object, Handle>();

export function wrap(className: string, handle: Handle): object {
  const object = Object.create(classes.get(className)!);
  handles.set(object, handle);
  return object;
}

export function handleOf(value: object): Handle | undefined {
  return handles.get(value)?.duplicate();
}

/** Unlike `instanceof`, this accepts a `Uint8Array` of another realm, as in Jest or a frame. */
export function isBytes(value: unknown): boolean {
  return ArrayBuffer.isView(value) && Object.prototype.toString.call(value) === "[object Uint8Array]";
}

/** Whether a value is an object, and no array, map, buffer or promise. */
export function isOrdinary(value: unknown): boolean {
  return Object.prototype.toString.call(value) === "[object Object]";
}
