#!/usr/bin/env bash
# Shows that the tests catch planted mistakes: see jepsen/mutants.patch, which has the mistakes and the list.
#
#   xtask/mutants.sh [NAME...]      all, or those named
#
# A copy of this tree is built with the patch, into target/mutants. Loss of power needs root.
set -euo pipefail
cd "$(dirname "$0")/.."

say() { printf 'mutants: %s\n' "$*" >&2; }

for name in "$@"; do
    grep -qF "| $name |" jepsen/mutants.patch || { say "$name is not in the table of jepsen/mutants.patch"; exit 2; }
done

copy=$(mktemp -d)
child=
trap '[ -z "$child" ] || kill "$child" 2>/dev/null || true; rm -rf "$copy"' EXIT
trap 'exit 130' INT TERM

mkdir "$copy/tree"
git ls-files -z | xargs -0 cp --no-dereference --parents -t "$copy/tree"
cp .cargo/local.toml "$copy/tree/.cargo/"
patch=$PWD/jepsen/mutants.patch
export CARGO_TARGET_DIR=$PWD/target/mutants
cd "$copy/tree"
git apply --unidiff-zero --recount "$patch"
say "building the product with all mistakes"
cargo build --locked --profile ci --quiet --workspace --bins --test clusters

# Makes a run of the chaos harness, or runs a test, with a mistake or without. The output is in $copy/log.
try() {
    local mistake=$1 code=0 workload nemesis seconds seed
    if [[ $2 == *::* ]]; then
        HOLDFAST_MISTAKE=$mistake cargo test --locked --profile ci --quiet --workspace --test clusters -- --include-ignored --exact "repair::$2" >"$copy/log" 2>&1 &
    else
        read -r workload nemesis seconds seed <<<"$2"
        HOLDFAST_MISTAKE=$mistake "$CARGO_TARGET_DIR/ci/jepsen" run --program "$CARGO_TARGET_DIR/ci/holdfast" --nodes 3 \
            --workload "$workload" --nemesis "$nemesis" --seconds "$seconds" --seed "$seed" --out "$copy/out" >"$copy/log" 2>&1 &
    fi
    child=$!
    wait "$child" || code=$?
    child=
    rm -rf "$copy/out"
    return "$code"
}

# The checkers that failed.
failed() { sed -n 's/^\([a-z]*\) *fail$/\1/p' "$copy/log" | paste -sd' '; }

# Runs that passed without a mistake.
passed=$'\n'
missed=0
rows=()
while IFS='|' read -r _ name run checker _; do
    read -r name <<<"$name"
    read -r run <<<"$run"
    read -r checker <<<"$checker" || true
    [ $# -eq 0 ] || [[ " $* " == *" $name "* ]] || continue
    if [[ "$passed" != *$'\n'"$run"$'\n'* ]]; then
        say "$run, without a mistake"
        if ! try "" "$run"; then
            tail -40 "$copy/log" >&2
            say "$name: $run does not pass without the mistake, and shows nothing"
            missed=1
            rows+=("| $name | $run | SHOWS NOTHING |")
            continue
        fi
        passed+=$run$'\n'
    fi
    code=0
    try "$name" "$run" || code=$?
    if [ "$code" -eq 1 ] || { [ "$code" -eq 101 ] && [ -z "$checker" ]; } && [[ " $(failed) " == *" $checker "* ]]; then
        verdict=caught
    else
        verdict=MISSED missed=1
        tail -40 "$copy/log" >&2
    fi
    say "$name: $verdict; $run ended with $code; these checkers fail: $(failed)"
    rows+=("| $name | $run | $verdict |")
done < <(sed -n '/^diff /q; /^| [a-z-]* | .* |$/p' "$patch" | sed 1d)

printf '\n| mistake | run or test | |\n|---|---|---|\n'
printf '%s\n' "${rows[@]}"
exit "$missed"
