#!/usr/bin/env bash
# Builds the Swift package for iPhones and the simulator, on a Mac with Xcode and rustup: xcframework.sh OUT
set -euo pipefail
mkdir -p "${1:?give the directory for the package}"
out=$(cd "$1" && pwd)
cd "$(dirname "$0")"
build=$PWD/../../../target
# As in Package.swift.
export IPHONEOS_DEPLOYMENT_TARGET=15.0

library() { echo "$build/$1/release/libholdfast_ffi.a"; }

for target in aarch64-apple-ios aarch64-apple-ios-sim x86_64-apple-ios; do
    rustup target add $target
    cargo rustc --release --locked --package holdfast-ffi --lib --crate-type staticlib --target $target --target-dir "$build"
done
mkdir -p "$build/ios-simulator/release"
lipo -create "$(library aarch64-apple-ios-sim)" "$(library x86_64-apple-ios)" -output "$(library ios-simulator)"

cargo run --locked --package holdfast-bindings --features generators --target-dir "$build" -- \
    generate "$(library aarch64-apple-ios)" --language swift --no-format --out-dir "$out" --config ../native/uniffi.toml
cp Package.swift "$out"
bash sources.sh "$out"

# Xcode copies the headers of all XCFrameworks into one folder, so the module map needs a folder of its own.
headers=$build/ios-headers
rm -rf "$headers" "$out/holdfastFFI.xcframework"
mkdir "$headers"
mv "$out/Sources/holdfastFFI" "$headers"
xcodebuild -create-xcframework -output "$out/holdfastFFI.xcframework" \
    -library "$(library aarch64-apple-ios)" -headers "$headers" \
    -library "$(library ios-simulator)" -headers "$headers"
