#!/usr/bin/env bash
# Runs `cargo check` on the client for Android and iOS, without the NDK or Xcode: check-phones.sh TOOLCHAIN PACKAGE...
#
# TOOLCHAIN has bin/cargo, bin/rustc and both standard libraries; `xtask/tools.sh system` installs one.
# The other arguments follow cargo's --package.
# This checks all Rust code that the two targets select. It does not compile the C code of aws-lc-sys, and links nothing.
set -euo pipefail
toolchain=$(realpath "$1")
cd "$(dirname "$0")"

# Replaces the build script of aws-lc-sys by its choice of Rust declarations. The key has the crate's version.
links=aws_lc_$(cargo pkgid aws-lc-sys | sed 's/.*@//; s/\./_/g')
arguments=()
for target in aarch64-linux-android aarch64-apple-ios; do
    arguments+=(--target "$target" --config "target.$target.$links.include=''"
        --config "target.$target.$links.rustc-cfg=['universal', 'aws_lc_has_native_private_seed']")
done

# The toolchain is older than our rust-version. List here the features that we use and that became stable in between.
export RUSTC_BOOTSTRAP=1 RUSTFLAGS='-Zcrate-attr=feature(if_let_guard)'
PATH=$toolchain/bin:$PATH env -u LD_LIBRARY_PATH CARGO_INCREMENTAL=0 cargo check --quiet --locked --ignore-rust-version \
    --package "${@:2}" --target-dir "$toolchain/target" "${arguments[@]}"
