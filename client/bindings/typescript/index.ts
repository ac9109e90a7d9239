// The entry point `holdfast`: all features, with the WebAssembly inside a script.

import { setEmbeddedModule } from "./core.js";
import { base64 } from "./module.js";

export * from "./credentials.js";

setEmbeddedModule(base64);
