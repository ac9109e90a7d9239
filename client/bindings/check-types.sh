#!/usr/bin/env bash
# Checks the types of the TypeScript package and of the web example, in a new directory: check-types.sh DIRECTORY
#
# It compiles no WebAssembly, which takes ten minutes. typescript/holdfast_wasm.d.ts declares the module's exports.
set -euo pipefail
out=$(realpath -m "$1")
cd "$(dirname "$0")"
rm -rf "$out"
mkdir -p "$out"
cp -r ../examples/web "$out/example"
cp -r typescript "$out/light"
cp -r typescript "$out/full"

# write_facade DIRECTORY FEATURES: the build script of the crate generates facade.ts.
write_facade() {
    local generated
    generated=$(cargo check --quiet --locked --profile ci --package holdfast-wasm --features "$2" \
        --message-format json-render-diagnostics | sed -n 's|.*"out_dir":"\([^"]*/holdfast-wasm-[^"]*\)".*|\1|p')
    cp "$generated/facade.ts" "$1"
}
write_facade "$out/light" ""
write_facade "$out/full" full

cd "$out/example"
npm install --silent --no-audit --no-fund ../full
options=(--strict --target es2022 --lib "esnext,dom,dom.iterable" --module nodenext --typeRoots none)
npx tsc "${options[@]}" --noEmit ../light/{light,transport}.ts
npx tsc "${options[@]}" --declaration --stripInternal --outDir ../full/esm ../full/{index,full,transport}.ts
npx tsc
