// The exports of the crate in ../wasm, for ../check-types.sh. In the package, wasm-bindgen replaces this file.

// biome-ignore lint/suspicious/noExplicitAny: wasm-bindgen gives this type to each JsValue.
type JsValue = any;

export function initSync(options: { module: BufferSource | WebAssembly.Module }): void;
export function call(name: string, given: JsValue): JsValue;
export function callAsync(name: string, given: JsValue, stop: Promise<JsValue>): Promise<JsValue>;

export class Handle {
  duplicate(): Handle;
  free(): void;
}

export class MemoryWallet {
  static create(given: JsValue): Promise<JsValue>;
  static addDevice(given: JsValue): Promise<JsValue>;
  static load(given: JsValue): MemoryWallet;
  save(): JsValue;
  put(given: JsValue): void;
  setField(given: JsValue): void;
  get(given: JsValue): JsValue;
  settle(given: JsValue): void;
  delete(given: JsValue): void;
  entries(): JsValue;
  sync(): Promise<JsValue>;
}
