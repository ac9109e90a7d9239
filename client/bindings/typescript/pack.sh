#!/usr/bin/env bash
# Makes the npm archive from the sources and the generated files in a directory: pack.sh DIRECTORY
#
# The directory has the generated files of the full module, and light-sources/ has those of the light one.
set -euo pipefail
shopt -s extglob
cd "$1"

tsc() { npx --yes --package typescript@5.9.3 tsc --target es2022 --lib esnext,dom,dom.iterable "$@"; }
rm -rf esm cjs light

tsc --strict --module nodenext --declaration --stripInternal --outDir esm index.ts full.ts transport.ts
tsc --noCheck --allowJs --module commonjs --outDir cjs index.ts holdfast_wasm.js transport.ts
cp holdfast_wasm.js esm
cp esm/*.d.ts cjs
echo '{ "type": "commonjs" }' >cjs/package.json
cp holdfast_wasm_bg.wasm full.wasm

module=$(base64 <full.wasm | tr -d '\n')
printf 'export const base64 = "%s";\n' "$module" >esm/module.js
printf 'exports.base64 = "%s";\n' "$module" >cjs/module.js

cp ./!(facade|holdfast_wasm*).ts light-sources
tsc --strict --module nodenext --declaration --stripInternal --outDir light light-sources/{light,transport}.ts
cp light-sources/holdfast_wasm.js light
cp light-sources/holdfast_wasm_bg.wasm light.wasm

# check_size WHAT BYTES BYTES_MAX
check_size() {
    echo "bindings: $1 has $2 bytes" >&2
    [ "$2" -le "$3" ] || { echo "bindings: that exceeds $3 bytes; remove code, or optimise it for size" >&2; exit 1; }
}
check_size "holdfast/light after gzip" "$(cat light.wasm light/*.js | gzip | wc -c)" 1500000
check_size "holdfast/full after gzip" "$(cat full.wasm esm/!(module).js | gzip | wc -c)" 3000000
# Chromium makes no instance of a larger module in one step.
check_size full.wasm "$(wc -c <full.wasm)" 8000000

npm pack --silent >/dev/null
