#!/usr/bin/env bash
# Makes the npm archive from the sources and the generated files in a directory: pack.sh DIRECTORY PROFILE
set -euo pipefail
cd "$1"

# `Wallet.load` is synchronous, and Chromium compiles no larger module that way.
if [ "$2" = release ] && [ "$(wc -c <holdfast_wasm_bg.wasm)" -gt 8000000 ]; then
    echo "bindings: the WebAssembly module exceeds 8 MB; remove code, or optimise it for size" >&2
    exit 1
fi

tsc() { npx --yes --package typescript@5.9.3 tsc --target es2022 --lib esnext,dom,dom.iterable "$@"; }
rm -rf esm cjs
tsc --strict --module nodenext --declaration --stripInternal --outDir esm ./*.ts
tsc --noCheck --noResolve --allowJs --module commonjs --outDir cjs ./*.ts holdfast_wasm.js
cp holdfast_wasm.js esm
cp esm/*.d.ts cjs
echo '{ "type": "commonjs" }' >cjs/package.json

module=$(base64 <holdfast_wasm_bg.wasm | tr -d '\n')
printf 'export const base64 = "%s";\n' "$module" >esm/module.js
printf 'exports.base64 = "%s";\n' "$module" >cjs/module.js
npm pack --silent >/dev/null
