// The entry point `holdfast/full`: all features, with the WebAssembly in a file.

import { setModuleFile } from "./core.js";

export * from "./credentials.js";

setModuleFile(() => new URL("../full.wasm", import.meta.url));
