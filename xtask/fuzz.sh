#!/usr/bin/env bash
# Fuzzes the targets of tests/fuzz/ with libFuzzer on the stable toolchain.
#
#   xtask/fuzz.sh SECONDS [TARGET...]    the time for each target; inputs that reach new code stay in the user's cache
#
# The crates of this workspace, and they alone, are compiled with coverage counters. An input that
# breaks something is written to tests/fuzz/corpus/TARGET/, where it stays as a pinned case, and ends the run.
set -euo pipefail
cd "$(dirname "$0")/.."

seconds=${1:?seconds for each target}
shift
targets=("$@")
if [ ${#targets[@]} -eq 0 ]; then
    targets=(signed texts commands snapshots requests credentials presentations selections messages issuance lists settings peers logs json backups)
fi

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
learned="${XDG_CACHE_HOME:-$HOME/.cache}/holdfast/fuzz"
# The selection of packages is that of `make test`, so dependencies are compiled once for both.
HOLDFAST_FUZZ_SEEDS="$learned" cargo test --locked --profile ci --quiet --workspace --test corpus
RUSTC_WORKSPACE_WRAPPER="$PWD/tests/fuzz/instrument.sh" cargo test --locked --profile ci --quiet --workspace --test corpus --no-run \
    --features holdfast-fuzz/libfuzzer

# Runs one target. Prints one line, and the end of the log if the target broke.
fuzz() {
    local target=$1 found="tests/fuzz/corpus/$1"
    mkdir -p "$found"
    if HOLDFAST_FUZZ_TARGET=$target target/ci/fuzz "$learned/$target" "$found" -artifact_prefix="$found/" -max_total_time="$seconds" \
        -seed=1 -timeout=10 -rss_limit_mb=2048 -max_len=65536 -print_final_stats=1 >"$scratch/$target.log" 2>&1; then
        awk -v target="$target" '/number_of_executed_units/ { runs = $2 } /peak_rss_mb/ { mib = $2 }
            END { printf "fuzz: %s: %d inputs, nothing found, %d MiB at most\n", target, runs, mib }' "$scratch/$target.log"
    else
        tail -40 "$scratch/$target.log"
        printf 'fuzz: %s broke; the input is in %s\n' "$target" "$found" >&2
        return 1
    fi
    rmdir --ignore-fail-on-non-empty "$found"
}

# One target per core.
failed=0 running=0
for target in "${targets[@]}"; do
    if [ "$running" -ge "$(nproc)" ]; then
        wait -n || failed=1
        running=$((running - 1))
    fi
    fuzz "$target" &
    running=$((running + 1))
done
while [ "$running" -gt 0 ]; do
    wait -n || failed=1
    running=$((running - 1))
done
[ ! -d tests/fuzz/corpus ] || rmdir --ignore-fail-on-non-empty tests/fuzz/corpus
exit "$failed"
