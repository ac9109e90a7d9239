// The entry point `holdfast/light`: no credentials and no recovery passphrases, with the WebAssembly in a file.

import { setModuleFile } from "./core.js";

export * from "./common.js";

setModuleFile(() => new URL("../light.wasm", import.meta.url));
