#!/usr/bin/env bash
# Runs a command with the RocksDB, the libclang and the tools that make has put into the user's cache.
#
#   xtask/with-cache.sh cargo test -p holdfast-raft
set -euo pipefail
pushd "$(dirname "$0")/.." >/dev/null
# shellcheck source=xtask/install.sh
. xtask/install.sh
# shellcheck source=xtask/libclang.sh
. xtask/libclang.sh

version=$(awk '/^name = "librocksdb-sys"$/ { getline; gsub(/"/, "", $3); print $3; exit }' Cargo.lock)
ROCKSDB_LIB_DIR="$cache/librocksdb-$version-lz4-$(rustc --print host-tuple)-gcc$(g++ -dumpfullversion)"
LIBCLANG_PATH=$(find_libclang "$cache") || fail "libclang was not found; run make setup"
export ROCKSDB_LIB_DIR ROCKSDB_STATIC=1 LIBCLANG_PATH HOLDFAST_TOOLS=$tools HOLDFAST_INTEROP=$interop

popd >/dev/null
exec "$@"
