#!/usr/bin/env bash
# Builds the package of one language: build.sh python|kotlin|swift|typescript BUILD_DIRECTORY OUT
#
# BUILD_DIRECTORY is that of a profile, such as target/release, with the crate `ffi`. TypeScript does not use it, and
# is always optimised. Compilers that are missing come from rustup, or from conda-forge with micromamba. Without one,
# Kotlin and Swift are generated only.
set -euo pipefail
language=$1 build=$(realpath -m "$2")
mkdir -p "$3"
out=$(realpath "$3")
cd "$(dirname "$0")"
cp -r "$language"/* "$out"
cache="${XDG_CACHE_HOME:-$HOME/.cache}/holdfast"
mkdir -p "$cache"

say() { printf 'bindings: %s\n' "$*" >&2; }

# Puts the programs of conda-forge packages on the path.
from_conda() {
    local prefix="$cache/conda-$1"
    if [ ! -e "$prefix/complete" ]; then
        command -v micromamba >/dev/null || return 1
        say "installing into $prefix, from conda-forge: ${*:2}"
        flock "$cache/conda.lock" micromamba create -q -y -p "$prefix" -c conda-forge "${@:2}" >&2 || return 1
        touch "$prefix/complete"
    fi
    export PATH="$prefix/bin:$PATH" CONDA_PREFIX="$prefix"
}

# With the caller's Rust, also after from_conda has put another on the path. The generators share few libraries with
# the workspace, so they are built once for all checkouts.
callers_path=$PATH
run_generator() {
    PATH=$callers_path cargo run --quiet --locked --profile ci --package holdfast-bindings --features generators \
        --target-dir "$cache/generators" -- "$@"
}

generate() {
    run_generator generate "$build/deps/libholdfast_ffi.so" --language "$language" --no-format --out-dir "$1" \
        --config native/uniffi.toml
    strip -o "$1/libholdfast_ffi.so" "$build/deps/libholdfast_ffi.so"
}

# compile_wasm DIRECTORY FEATURES: writes a module there, with the code that calls it.
compile_wasm() {
    # In one directory, cargo would link the two modules again each time, because their files have the same name.
    local generated directory="$cache/wasm-${2:-light}"
    # The build script of the crate generates facade.ts.
    generated=$(env -u LD_LIBRARY_PATH cargo build --quiet --locked --release --package holdfast-wasm --features "$2" \
        --config wasm/small.toml --target "$target" --target-dir "$directory" \
        --message-format json-render-diagnostics | sed -n 's|.*"out_dir":"\([^"]*/holdfast-wasm-[^"]*\)".*|\1|p')
    run_generator wasm "$directory/$target/release/holdfast_wasm.wasm" "$1"
    cp "$generated/facade.ts" "$1"
}

case $language in
    python)
        generate "$out/holdfast"
        bash python/wheel.sh "$out"
        ;;
    kotlin)
        generate "$out"
        jna=${JNA_JAR:-/usr/share/java/jna.jar}
        if [ -e "$jna" ] && command -v java >/dev/null &&
            { from_conda kotlin-gradle --no-deps kotlin=2.3 gradle=9.3 || type kotlinc gradle >/dev/null; }; then
            cp "$jna" "$out/jna.jar"
            id=$(cargo pkgid --package holdfast-ffi)
            printf 'version=%s\nworkspace=%s\n' "${id##*[@#]}" "$(realpath ../..)" >>"$out/gradle.properties"
            # Further arguments are for Gradle: `publish` makes the AAR.
            gradle --quiet --no-daemon --project-dir "$out" jvmJar "${@:4}"
        else
            say "Kotlin is generated and not compiled: java, kotlinc, gradle or $jna is missing"
        fi
        ;;
    swift)
        generate "$out"
        bash swift/sources.sh "$out"
        if command -v swiftc >/dev/null; then
            flags=(-Xcc -fmodule-map-file="$out/holdfastFFI.modulemap" -L "$out" -lholdfast_ffi -Xlinker -rpath -Xlinker "$out")
            swiftc "$out"/{holdfast,main}.swift "${flags[@]}" -o "$out/example"
            swiftc "$out"/{holdfast,AsyncExample}.swift "${flags[@]}" -module-name Example -o "$out/async-example"
        else
            say "Swift is generated and not compiled: swiftc is missing"
        fi
        ;;
    typescript)
        target=wasm32-unknown-unknown
        [ -d "$(rustc --print target-libdir --target $target)" ] ||
            from_conda wasm --no-deps rust=1.96 "rust-std-$target=1.96" "rust-std-$(rustc --print host-tuple)=1.96" ||
            rustup target add $target
        compile_wasm "$out/light-sources" ""
        compile_wasm "$out" full
        cp ../../LICENSE "$out"
        bash typescript/pack.sh "$out"
        ;;
esac
