#!/bin/bash
# run.sh [STEP]...: installs the tools, builds the programs, and runs the steps, by default all. See README.md.
cd "$(dirname "$0")/../.." || exit
: "${RIG_STATE:=$PWD/target/deploy/rig}"
. tests/deploy/rig/sandbox.sh
. xtask/install.sh

# The commit from which the upgrades start.
release=0eb9ab1
work=$PWD/target/deploy
# Each list gets a rig of its own, and runs in this order. Its first step always runs.
lists=(
    "install settings drain dead-machine lost-volume grow-volumes grow shrink renew backup restore"
    "upgrade rollback"
    "systemd"
)

prepare_programs() {
    mkdir -p "$work/$release"
    git archive $release | tar -x -C "$work/$release"
    if [ -z "${PROGRAM:-}" ]; then
        make setup
        cargo build --locked --profile ci --workspace --bin holdfast
    fi
    if [ -z "${OLD_PROGRAM:-}" ]; then
        (cd "$work/$release" && make setup && xtask/with-cache.sh cargo build --locked --profile ci --bin holdfast --target-dir target)
    fi
    # Copies, so that a build beside the run does not change them.
    install -D --strip "${PROGRAM:-target/ci/holdfast}" "$work/new/target/dist/holdfast"
    install -D --strip "${OLD_PROGRAM:-$work/$release/target/ci/holdfast}" "$work/$release/target/dist/holdfast"
    ln -sfn "$PWD/deploy" "$work/new/deploy"
}

# Keeps the logs of the rig, and removes it.
end_rig() {
    trap - EXIT
    (cd "$RIG_STATE" && find . -name '*.log' -type f -not -path '*/lib/*' -not -path './volumes/*' -exec cp --parents -t "$logs" {} +) || true
    "$rig/down.sh"
}

# run_list STEP...
run_list() {
    logs=$work/logs/$1
    rm -rf "$logs" && mkdir -p "$logs"
    echo "starting a rig for: $*; its logs will be in $logs"
    [ ! -e "$RIG_STATE" ] || fail "$RIG_STATE exists; if no test uses it, run RIG_STATE=$RIG_STATE $rig/down.sh"
    [ -n "${KEEP:-}" ] || trap end_rig EXIT
    local script=kubernetes.sh
    case $1 in
        install) "$rig/kube-up.sh" zone-{a,b,c,a,b} ;;
        upgrade) "$rig/kube-up.sh" ;;
        systemd) script=systemd.sh && "$rig/systemd-up.sh" "$tools/machine" ;;
    esac > /dev/null
    "$rig/enter.sh" env "NEW=$work/new" "OLD=$work/$release" "$PWD/tests/deploy/$script" "$@" < /dev/null
    end_rig
}

for step; do [[ " ${lists[*]} " == *" $step "* ]] || fail "$step is no step; choose from: ${lists[*]}"; done
check_host
bash xtask/tools.sh deploy
prepare_programs
PATH=$tools/kubernetes/bin:$tools/conda/bin:$tools/containerd/usr/bin:$PATH:/usr/sbin
SECONDS=0
for list in "${lists[@]}"; do
    steps=()
    for step in $list; do [[ " ${*:-$list} " != *" $step "* ]] || steps+=("$step"); done
    [ ${#steps[@]} -gt 0 ] || continue
    [ "${steps[0]}" = "${list%% *}" ] || steps=("${list%% *}" "${steps[@]}")
    run_list "${steps[@]}"
done
echo "all steps passed in $SECONDS s"
