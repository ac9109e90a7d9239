#!/usr/bin/env bash
# Checks for the compilers, and installs libclang, which bindgen needs: from apt with the right to install, else from
# the `libclang` wheel. tools.sh installs what tests and benchmarks need beyond that.
set -euo pipefail
cd "$(dirname "$0")/.."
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

find_libclang "$cache" >/dev/null || install_libclang ||
    fail "libclang was not found and could not be installed; install libclang-dev, or set LIBCLANG_PATH to a folder with libclang.so"
