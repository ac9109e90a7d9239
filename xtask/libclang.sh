# Finds libclang, which bindgen loads while RocksDB compiles.

# Prints the folder with libclang: the one that LIBCLANG_PATH names, else that of the wheel in the folder $1,
# else that of a package of the system whose root is $2.
#
# `libclang-cpp.so` is another library: Debian's `llvm` package installs it without libclang.
find_libclang() {
    local dir file
    for dir in "${LIBCLANG_PATH:-}" "$1"/libclang/clang/native "${2:-}"/usr/lib/llvm-*/lib \
        "${2:-}"/usr/lib/{x86_64,aarch64}-linux-gnu "${2:-}"/usr/lib64; do
        for file in "$dir"/libclang.so* "$dir"/libclang-[0-9]*.so*; do
            # A name without a file is a pattern that matched nothing, or a link whose package is gone.
            [ -n "$dir" ] && [ -e "$file" ] || continue
            printf '%s\n' "$dir"
            return 0
        done
    done
    return 1
}
