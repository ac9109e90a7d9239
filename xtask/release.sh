#!/usr/bin/env bash
# Builds the committed sources into a binary that depends on no path, user or time, and lists its components.
#
#   xtask/release.sh DIRECTORY    writes holdfast, holdfast.cdx.json (CycloneDX) and SHA256SUMS
#
# It builds exactly the crates that Cargo.lock names, reuses nothing compiled, and writes the files only if the program
# passes the demo. Two machines with the same Rust, gcc and C library get the same files.
set -euo pipefail
mkdir -p "${1:?the directory for the release}"
out=$(cd "$1" && pwd)
cd "$(dirname "$0")/.."
# shellcheck source=xtask/install.sh
. xtask/install.sh
# shellcheck source=xtask/libclang.sh
. xtask/libclang.sh
# shellcheck source=xtask/release/lib.sh
. xtask/release/lib.sh

git diff --quiet HEAD || say "the program is built from the last commit, without the changes in this checkout"
tool=$cache/cyclonedx
[ -x "$tool/bin/cargo-cyclonedx" ] || cargo install --quiet --debug --locked --root "$tool" cargo-cyclonedx@0.5.10

# A failed release must not leave the files of an earlier commit to be installed.
rm -f "$out"/{holdfast,holdfast.cdx.json,holdfast-*.{tar,tar.gz,tgz},holdfast_*.whl,SHA256SUMS}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
git archive --prefix=holdfast/ HEAD | tar -x -C "$work"
# The settings of cargo may name a mirror of crates.io.
mkdir "$work/cargo"
[ ! -e "${CARGO_HOME:-$HOME/.cargo}/config.toml" ] || cp "${CARGO_HOME:-$HOME/.cargo}/config.toml" "$work/cargo/"
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)
LIBCLANG_PATH=$(find_libclang "$cache")
# The caller's variables must not choose another library or other settings.
unset "${!ROCKSDB_@}" "${!AWS_LC_@}" "${!CARGO_PROFILE_@}" "${!CFLAGS_@}" "${!CXXFLAGS_@}" CARGO_ENCODED_RUSTFLAGS
export SOURCE_DATE_EPOCH LIBCLANG_PATH CARGO_HOME=$work/cargo CARGO_TARGET_DIR=$work/target
export CFLAGS="-ffile-prefix-map=$work=/build" CXXFLAGS="-ffile-prefix-map=$work=/build"
export RUSTFLAGS="--remap-path-prefix=$work=/build"
cd "$work/holdfast"
# The list of components comes first, because the build is long. Its tool would update a stale Cargo.lock.
cargo fetch --locked --target "$(rustc --print host-tuple)"
"$tool/bin/cargo-cyclonedx" cyclonedx --quiet --format json --spec-version 1.5 --describe binaries --manifest-path cli/Cargo.toml
cargo build --profile lto --locked --package holdfast-cli
refuse_mistakes "$work/target/lto/holdfast"
"$work/target/lto/holdfast" demo

install "$work/target/lto/holdfast" "$out/"
sed "s|$work|/build|g" cli/holdfast_bin.cdx.json >"$out/holdfast.cdx.json"
cd "$out"
sha256sum holdfast holdfast.cdx.json | tee SHA256SUMS
