#!/usr/bin/env bash
# rustdoc for `cargo test --doc`. It first writes the docs of the crate, private items too, and fails on a warning such
# as a broken link. Then it runs their examples.
set -euo pipefail

arguments=()
for argument in "$@"; do
    [ "$argument" = --test ] || arguments+=("$argument")
done
out=$(mktemp -d)
trap 'rm -rf "$out"' EXIT
rustdoc "${arguments[@]}" --document-private-items --deny warnings --out-dir "$out"
rustdoc "$@"
