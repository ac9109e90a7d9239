#!/usr/bin/env bash
# Builds a copy of the example with the npm archive in a directory: build.sh PACKAGE_DIRECTORY OUT
set -euo pipefail
package=$(realpath "$1")
rm -rf "$2"
mkdir -p "$2"
cp -r "$(dirname "$0")"/{app,server,stage,package.json,tsconfig.json} "$2"
cd "$2"
npm install --silent --no-audit --no-fund "$package"/holdfast-*.tgz
npm run --silent build
