#!/usr/bin/env bash
# Makes a fresh machine able to build this workspace, and is quick where nothing is missing.
#
# 1. libclang, which bindgen needs: from apt with the right to install, else from the `libclang` wheel.
# 2. RocksDB, compiled once for all profiles and checkouts into the user's cache, because the C++
#    takes minutes and cargo would repeat them for every profile and feature. Until then, `setup.sh test`
#    takes conda-forge's build of the same version, if micromamba is there. Only tests use that one.
# 3. .cargo/config.toml (not committed), which tells cargo where both are.
# 4. Compiled dependencies, taken over from another checkout where one has them: see dependencies.sh.
#
# tools.sh installs what tests and benchmarks need beyond that.
set -euo pipefail
cd "$(dirname "$0")/.."

mkdir -p .cargo
# shellcheck source=xtask/install.sh
. xtask/install.sh

command -v cargo >/dev/null || fail "cargo was not found; install a Rust toolchain (https://rustup.rs)"
command -v g++ >/dev/null || fail "g++ was not found; install it, for example: apt-get install g++"

# shellcheck source=xtask/libclang.sh
. xtask/libclang.sh

install_libclang() {
    apt_install libclang-dev && find_libclang "$cache" >/dev/null && return 0
    if command -v python3 >/dev/null && python3 -m pip --version >/dev/null 2>&1; then
        say "installing the libclang wheel into $cache/libclang"
        python3 -m pip install --quiet --no-deps --target "$cache/libclang" libclang >&2 && return 0
    fi
    return 1
}

libclang=$(find_libclang "$cache") || { install_libclang && libclang=$(find_libclang "$cache"); } ||
    fail "libclang was not found and could not be installed; install libclang-dev, or set LIBCLANG_PATH to a folder with libclang.so"

version=$(awk '/^name = "librocksdb-sys"$/ { getline; gsub(/"/, "", $3); print $3; exit }' Cargo.lock)
[ -n "$version" ] || fail "Cargo.lock names no librocksdb-sys"
features=lz4
target=$(rustc -vV | awk '/^host:/ { print $2 }')
compiler=$(g++ -dumpfullversion)
rocksdb="$cache/librocksdb-$version-$features-$target-gcc$compiler"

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

build_rocksdb() {
    local work sources flags=
    work=$(mktemp -d "$cache/build.XXXXXX")
    trap "rm -rf '$work'" EXIT
    mkdir -p "$work/src"
    : >"$work/src/lib.rs"
    cat >"$work/Cargo.toml" <<EOF
[package]
name = "rocksdb-once"
version = "0.0.0"
edition = "2021"

[dependencies]
librocksdb-sys = { version = "=${version%%+*}", default-features = false, features = ["bindgen-runtime", "$features"] }

[profile.release]
opt-level = 2
EOF
    sources=$(cd "$work" && cargo metadata --quiet --format-version 1 |
        grep -o '"manifest_path":"[^"]*/librocksdb-sys-[^"]*/Cargo.toml"' | cut -d'"' -f4) ||
        fail "the sources of RocksDB could not be downloaded; the lines above say why"
    cp -r "${sources%/Cargo.toml}" "$work/librocksdb-sys"
    join_sources "$work/librocksdb-sys"
    cat >>"$work/Cargo.toml" <<EOF

[patch.crates-io]
librocksdb-sys = { path = "librocksdb-sys" }
EOF
    # Hardware checksums; every x86-64 server since 2010 has them.
    case "$target" in x86_64-*) flags="-Ctarget-feature=+sse4.2,+pclmulqdq" ;; esac
    say "compiling RocksDB ${version#*+} once, which takes several minutes, into $rocksdb"
    show_progress "$work" 9>&- &
    trap "kill $!; rm -rf '$work'" EXIT
    (cd "$work" && CXX="$work/librocksdb-sys/c++" LIBCLANG_PATH="$libclang" RUSTFLAGS="$flags" \
        CARGO_TARGET_DIR="$work/target" cargo build --release --quiet) ||
        fail "RocksDB did not compile; the lines above say why"
    kill $!
    trap "rm -rf '$work'" EXIT
    mkdir "$work/lib"
    cp "$work"/target/release/build/librocksdb-sys-*/out/librocksdb.a "$work/lib/"
    sync "$work/lib/librocksdb.a"
    mv -T "$work/lib" "$rocksdb"
    rm -rf "$work"
}

# One archive with the compressors and the C++ library that conda-forge's build calls, so that programs need no other file.
download_rocksdb() (
    command -v micromamba >/dev/null && apt_install libsnappy-dev libzstd-dev zlib1g-dev || return 1
    work=$(mktemp -d "$cache/build.XXXXXX")
    trap 'rm -rf "$work"' EXIT
    say "installing into $1, from conda-forge: RocksDB ${version#*+}"
    micromamba create -q -y -p "$work/conda" -c conda-forge --no-deps "rocksdb=${version#*+}=*default" libstdcxx-devel_linux-64=15 >&2 &&
        cd "$work" && mkdir lib &&
        cp conda/lib/librocksdb.a /usr/lib/x86_64-linux-gnu/lib{snappy,zstd,z}.a . && cp conda/lib/gcc/*/*/libstdc++.a libcxx.a &&
        { echo "create lib/librocksdb.a"; printf 'addlib %s\n' ./*.a; echo save; } | ar -M &&
        sync lib/librocksdb.a && mv -T lib "$1"
)

if [ ! -f "$rocksdb/librocksdb.a" ]; then
    exec 9>"$cache/lock"
    flock 9
    downloaded="$cache/librocksdb-$version-conda"
    if [ "${1:-}" = test ] && [ "$target" = x86_64-unknown-linux-gnu ] && { [ -d "$downloaded" ] || download_rocksdb "$downloaded"; }; then
        rocksdb=$downloaded
    fi
    [ -f "$rocksdb/librocksdb.a" ] || build_rocksdb
    exec 9>&-
fi

cat >.cargo/config.toml.new <<EOF
# Written by xtask/setup.sh; not committed.
[env]
LIBCLANG_PATH = "$libclang"
ROCKSDB_LIB_DIR = "$rocksdb"
ROCKSDB_STATIC = "1"
HOLDFAST_INTEROP = "$interop"
HOLDFAST_TOOLS = "$tools"
# The system and the processor seed aws-lc's generator. Its own source, jitter, would cost each process 50 ms.
AWS_LC_SYS_NO_JITTER_ENTROPY = "1"
EOF
if cmp -s .cargo/config.toml.new .cargo/config.toml; then
    rm .cargo/config.toml.new
else
    mv .cargo/config.toml.new .cargo/config.toml
fi

bash xtask/dependencies.sh restore
