// pack.sh writes module.js. With the WebAssembly inside a script, bundlers need no rule for it.

export const base64: string;
