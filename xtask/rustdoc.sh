#!/usr/bin/env bash
# rustdoc for `cargo test --doc`. It first writes the docs of the crate, private items too, and fails on a warning such
# as a broken link. Then it runs their examples.
set -euo pipefail

# `cargo test --doc` ignores `doctest = false`, which marks the crates whose docs only `make clippy` checks.
! grep -q '^doctest = false' "$CARGO_MANIFEST_DIR/Cargo.toml" || exit 0

arguments=()
for argument in "$@"; do
    [ "$argument" = --test ] || arguments+=("$argument")
done
out=$(mktemp -d)
trap 'rm -rf "$out"' EXIT
rustdoc "${arguments[@]}" --document-private-items --deny warnings --out-dir "$out"
rustdoc "$@"
