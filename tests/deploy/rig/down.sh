#!/bin/bash
# down.sh: ends all processes of the rig, and deletes its cgroups and its state.
. "$(dirname "$0")/sandbox.sh"
[ -z "${RIG_INSIDE:-}" ] || fail "run this outside the rig"
[ -e "$RIG_STATE" ] || exit 0
[ -e "$RIG_STATE/is-rig" ] || fail "$RIG_STATE is not the state of a rig"
sandbox_stop "$RIG_STATE"
rm -rf --one-file-system "$RIG_STATE"
