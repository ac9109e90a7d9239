#!/usr/bin/env bash
# Builds the committed sources into a binary that depends on no path, user or time, and lists its components.
#
#   xtask/release.sh DIRECTORY    writes holdfast, holdfast.cdx.json (CycloneDX) and SHA256SUMS
#
# Nothing compiled is reused, not even RocksDB. Two machines with the same Rust, gcc and C library get the same files.
set -euo pipefail
mkdir -p "${1:?the directory for the release}"
out=$(cd "$1" && pwd)
cd "$(dirname "$0")/.."

tool="${XDG_CACHE_HOME:-$HOME/.cache}/holdfast/cyclonedx"
[ -x "$tool/bin/cargo-cyclonedx" ] || cargo install --quiet --debug --locked --root "$tool" cargo-cyclonedx@0.5.10

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
git archive --prefix=holdfast/ HEAD | tar -x -C "$work"
# The settings of cargo may name a mirror of crates.io.
mkdir "$work/cargo"
[ ! -e "${CARGO_HOME:-$HOME/.cargo}/config.toml" ] || cp "${CARGO_HOME:-$HOME/.cargo}/config.toml" "$work/cargo/"
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)
export SOURCE_DATE_EPOCH XDG_CACHE_HOME=$work/cache CARGO_HOME=$work/cargo CARGO_TARGET_DIR=$work/target
export CFLAGS="-ffile-prefix-map=$work=/build" CXXFLAGS="-ffile-prefix-map=$work=/build"
cd "$work/holdfast"
bash xtask/setup.sh
# Link-time optimisation compiles all code at the level of the last crate, which Cargo.toml sets low.
RUSTFLAGS="--remap-path-prefix=$work=/build" CARGO_PROFILE_RELEASE_LTO=fat \
    cargo rustc --release --locked --package holdfast-cli --bin holdfast -- -C opt-level=3
"$tool/bin/cargo-cyclonedx" cyclonedx --quiet --format json --spec-version 1.5 --describe binaries --manifest-path cli/Cargo.toml

cp "$work/target/release/holdfast" "$out/"
sed "s|$work|/build|g" cli/holdfast_bin.cdx.json >"$out/holdfast.cdx.json"
cd "$out"
sha256sum holdfast holdfast.cdx.json | tee SHA256SUMS
