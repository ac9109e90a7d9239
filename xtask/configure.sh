#!/usr/bin/env bash
# Compiles RocksDB unless the user's cache has it, and writes .cargo/local.toml. With that file, every cargo command in
# this checkout uses the RocksDB, the libclang and the tools of the cache.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=xtask/install.sh
. xtask/install.sh
# shellcheck source=xtask/libclang.sh
. xtask/libclang.sh

version=$(awk '/^name = "librocksdb-sys"$/ { getline; gsub(/"/, "", $3); print $3; exit }' Cargo.lock)
ROCKSDB_LIB_DIR="$cache/librocksdb-$version-lz4-$(rustc --print host-tuple)-gcc$(g++ -dumpfullversion)"
LIBCLANG_PATH=$(find_libclang "$cache") || fail "libclang was not found; run make setup"
export ROCKSDB_LIB_DIR LIBCLANG_PATH
bash xtask/rocksdb.sh

# Another cargo may be reading the file, so it is replaced in one step.
cat >".cargo/local.toml.$$" <<END
# Written by "make setup". Run that again after an update of RocksDB, or if the cache is gone.
[env]
ROCKSDB_LIB_DIR = "$ROCKSDB_LIB_DIR"
ROCKSDB_STATIC = "1"
LIBCLANG_PATH = "$LIBCLANG_PATH"
HOLDFAST_TOOLS = "$tools"
HOLDFAST_INTEROP = "$interop"
END
mv -f ".cargo/local.toml.$$" .cargo/local.toml
