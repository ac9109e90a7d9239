#!/usr/bin/env bash
# Compiles RocksDB into $ROCKSDB_LIB_DIR, once for all profiles and checkouts. `make setup` runs this.
#
# It takes the sources that Cargo.lock names, leaves out unused ones, and compiles the rest in large parts. That is
# several times as fast as the stock crate, which `make release` builds, as does cargo without `make setup`.
# After a change of this script or of the flags in .cargo/config.toml, remove that directory.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=xtask/install.sh
. xtask/install.sh

# Features of RocksDB that Holdfast does not call. If the linker misses a symbol of RocksDB, take its source off this list.
unused='^(tools/|test_util/transaction|db/(repair|experimental)|table/sst_file_dumper|utilities/(agg_merge|backup|blob_db'
unused+='|cache_dump|checkpoint|copy_engine|debug|env_mirror|fault_injection|leveldb|memory|option|persistent_cache'
unused+='|secondary_index|simulator|sorted_run|transactions/[^s]|types_util))'
# Code in which nodes spend little time, and which is optimised less.
cold='^(utilities|trace_replay|options|logging|env/(mock|env_|fs_remap|fs_on|file_system_tracer)'
cold+='|db/(blob|db_impl|wide|compaction/compaction_(picker|service)|external|import|internal_stats|version_(builder|edit))'
cold+='|table/(plain|cuckoo|adaptive|sst_file|external))'

# RocksDB's sources share their headers, so 24 sources at a time compile several times as fast. RocksDB keeps its
# sources fit for that.
join_sources() {
    local list=$1/rocksdb_lib_sources.txt
    grep -Ev "^util/build_version.cc|$unused" "$list" | awk -v directory="$1/rocksdb" -v cold="$cold" '{
        kind = $1 ~ cold ? "cold" : "hot"
        joined = sprintf("%s_%02d.cc", kind, int(count[kind] / 24))
        count[kind] += 1
        printf "#include \"%s\"\n", $1 >(directory "/" joined)
        if (!seen[joined]++) print joined
    }' >"$list.joined"
    mv "$list.joined" "$list"
    cat >"$1/c++" <<'EOF'
#!/bin/sh
# The compiler collects its garbage less often, and faults fewer pages.
export GLIBC_TUNABLES=glibc.malloc.hugetlb=1
set -- "$@" --param ggc-min-heapsize=1000000
case " $* " in *cold_*) exec g++ "$@" -O1 ;; esac
exec g++ "$@"
EOF
    chmod +x "$1/c++"
}

show_progress() {
    while sleep 60 >/dev/null 2>&1; do
        say "$(find "$1/target" -name '*_[0-9][0-9].o' | wc -l) of $(wc -l <"$1/librocksdb-sys/rocksdb_lib_sources.txt") parts of RocksDB are compiled"
    done
}

exec 9>"$cache/lock"
flock 9
[ ! -f "$ROCKSDB_LIB_DIR/librocksdb.a" ] || exit 0

work=$(mktemp -d "$cache/build.XXXXXX")
progress=
trap '[ -z "$progress" ] || kill "$progress"; rm -rf "$work"' EXIT

sources=$(cargo metadata --quiet --locked --format-version 1 --filter-platform "$(rustc --print host-tuple)" |
    grep -o '"manifest_path":"[^"]*/librocksdb-sys-[^"]*/Cargo.toml"' | cut -d'"' -f4) ||
    fail "the sources of RocksDB could not be downloaded; the lines above say why"
cp -r "${sources%/Cargo.toml}" "$work/librocksdb-sys"
join_sources "$work/librocksdb-sys"

# A package that needs only RocksDB. The lock file keeps the versions of its build tools.
mkdir "$work/src" "$work/lib"
touch "$work/src/lib.rs"
cp Cargo.lock "$work/"
cat >"$work/Cargo.toml" <<EOF
[package]
name = "rocksdb-once"
edition = "2024"

[dependencies]
librocksdb-sys = { path = "librocksdb-sys", default-features = false, features = ["bindgen-runtime", "lz4"] }

[profile.release]
opt-level = 2
EOF

say "compiling RocksDB once, which takes several minutes, into $ROCKSDB_LIB_DIR"
show_progress "$work" 9>&- &
progress=$!
CXX="$work/librocksdb-sys/c++" ROCKSDB_COMPILE=1 \
    cargo build --release --quiet --manifest-path "$work/Cargo.toml" --target-dir "$work/target" ||
    fail "RocksDB did not compile; the lines above say why"
cp "$work"/target/release/build/librocksdb-sys-*/out/librocksdb.a "$work/lib/"
sync "$work/lib/librocksdb.a"
mv -T "$work/lib" "$ROCKSDB_LIB_DIR"
