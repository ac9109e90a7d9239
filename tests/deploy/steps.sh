# shellcheck shell=bash
# Shared by kubernetes.sh and systemd.sh, which run within a rig: the manual's commands, buckets, and a wallet that writes.
# $NEW and $OLD are the two releases, each with deploy/ and target/dist/holdfast.
# shellcheck source=rig/sandbox.sh
. "$(dirname "$0")/rig/sandbox.sh"
[ -n "${RIG_INSIDE:-}" ] || fail "run.sh starts this script within a rig"
cd "$HOME" || exit
PATH=$HOME/target/dist:$PATH

# use_release DIR
use_release() { ln -sfn -t . "$1/deploy" "$1/target"; }

# follow PAGE HEADING [NUMBER]: runs the commands of a section in this shell, or only those of one of its blocks.
# Only the address of the buckets differs from the page.
follow() {
    local commands
    commands=$(awk -v heading="## $2" -v wanted="${3:-}" '
        /^```/ { is_command = is_inside && $0 == "```sh" && (++number == wanted || wanted == ""); next }
        is_command { print; next }
        /^## / { is_inside = $0 == heading }' "$rig/../../../docs/operating/$1.md")
    [ -n "$commands" ] || fail "the manual has no commands for: $*"
    printf '\n%(%T)T %s\n%s\n' -1 "$*" "$commands"
    eval "${commands//https:\/\/s3.example.org/$buckets$'\n'AWS_ALLOW_HTTP=true}"
}

# refused TEXT COMMAND...: the command must fail, and print the text.
refused() {
    local output
    if output=$("${@:2}" 2>&1); then fail "this succeeded: ${*:2}"; fi
    [[ $output == *"$1"* ]] || fail "${*:2} did not print \"$1\", but: $output"
}

# prints TEXT COMMAND...
prints() {
    local output
    output=$("${@:2}" 2>&1) || true
    echo "$output"
    [[ $output == *"$1"* ]]
}

# start_buckets ADDRESS
start_buckets() {
    buckets=http://$1:9000
    MINIO_ROOT_USER=YOUR_KEY_ID MINIO_ROOT_PASSWORD=YOUR_SECRET MINIO_UPDATE=off MINIO_BROWSER=off \
        minio server --address "$1:9000" buckets > minio.log 2>&1 &
    await 60 curl --fail "$buckets/minio/health/cluster"
    curl --silent --show-error --fail --request PUT --aws-sigv4 aws:amz:us-east-1:s3 --user YOUR_KEY_ID:YOUR_SECRET \
        --header 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$buckets/{backups,journal}"
}

# The devices keep the old program throughout, as phones do.
wallet() { "$OLD/target/dist/holdfast" wallet "$@"; }

# add_device PROFILE
add_device() {
    wallet recover --profile "$1" --name "$1" --no-passphrase --code-file code --keep all --ca new-cluster/ca.pem \
        --endpoints "$HOLDFAST_ENDPOINTS"
}

# create_wallet NODE: the device `phone` writes, and `tablet` reads after each step. `spare` stays empty until a restore.
create_wallet() {
    wallet create --json --profile phone --no-passphrase --ca new-cluster/ca.pem --endpoints "$HOLDFAST_ENDPOINTS" \
        --registration-token-file "new-cluster/$1/registration.token" |
        python3 -c 'import json; print(json.loads(input())["recovery_code"])' | install -m 600 /dev/stdin code
    add_device tablet
    add_device spare
    wallet pull --profile phone
    start_writer
}

# Pushes one record a second, and ends at the first failure. pushes.log gets each acknowledged record and its milliseconds.
start_writer() {
    touch writing
    while [ -e writing ]; do
        began=$(date +%s%3N)
        echo "$began" | wallet put --profile phone "record-$began" -
        wallet push --profile phone
        echo "record-$began $(($(date +%s%3N) - began))" >> pushes.log
        sleep 1
    done >> writer.log 2>&1 &
    writer=$!
}

stop_writer() {
    rm writing
    wait "$writer" || fail "a push failed: $(tail -n 3 writer.log)"
}

# has_records PROFILE PUSHES: the device gets every record of this log from the cluster.
has_records() {
    local missing
    wallet pull --profile "$1"
    missing=$(comm -23 <(cut -d' ' -f1 "$2" | sort) <(wallet list --profile "$1" | grep -o 'record-[0-9]*' | sort))
    [ -z "$missing" ] || fail "acknowledged records are lost: $missing"
}

has_more_pushes() { [ "$(wc -l < pushes.log)" -gt "$1" ] || ! kill -0 "$writer"; }

# run_steps STEP...: calls step_NAME for each. No push may fail, and no record may be missing afterwards.
run_steps() {
    local step start count=0
    exec 3>&1 > steps.log 2>&1
    trap '[ $? = 0 ] || { tail -n 40 steps.log; echo "FAILED: $BASH_COMMAND"; } >&3' EXIT
    touch pushes.log
    for step; do
        start=$SECONDS
        printf '%-13s' "$step" >&3
        "step_${step//-/_}"
        await 60 has_more_pushes "$(wc -l < pushes.log)"
        stop_writer
        has_records tablet pushes.log
        tail -n +$((count + 1)) pushes.log | awk -v seconds=$((SECONDS - start)) '$2 > slowest { slowest = $2 }
            END { printf "%4d s, %3d pushes, the slowest in %d ms\n", seconds, NR, slowest }' >&3
        count=$(wc -l < pushes.log)
        [ "$step" = "${*: -1}" ] || start_writer
    done
    add_device last
    has_records last pushes.log
    echo "a new device has all $count acknowledged records" >&3
}

# presents ADDRESS CERTIFICATE
presents() {
    [ "$(openssl s_client -connect "$1:7600" < /dev/null | openssl x509)" = "$(openssl x509 -in "$2")" ]
}
