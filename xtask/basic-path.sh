#!/usr/bin/env bash
# Fills a directory with links to the only programs that the tests of `make test` may start. Each comes with the
# README's packages or with every Linux. A test that needs another program belongs to `make test-faults`.
#
#   xtask/basic-path.sh DIRECTORY
set -euo pipefail

directory=${1:?a directory}
shell=(bash sh cat cp env printenv sleep)
readme=(git)

rm -rf "$directory"
mkdir -p "$directory"
for program in "${shell[@]}" "${readme[@]}"; do
    file=$(type -P "$program") || { echo "test: $program was not found; install it" >&2; exit 1; }
    ln -s "$file" "$directory/$program"
done
