# shellcheck shell=bash
# Shared by the scripts of the rig: namespaces and cgroups. All state is below $RIG_STATE.
set -euo pipefail
rig=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
: "${RIG_STATE:?must name a directory for the state of the rig}"
RIG_STATE=$(realpath -m "$RIG_STATE")
export RIG_STATE

fail() { echo "$*" >&2 && exit 2; }
need() { for program; do command -v "$program" > /dev/null || fail "$program is missing; run xtask/tools.sh deploy"; done; }

# await SECONDS COMMAND...
await() {
    local end=$((SECONDS + $1)) && shift
    until "$@" > /dev/null 2>&1; do
        [ $SECONDS -lt $end ] || fail "waited in vain for: $*; the logs are below $RIG_STATE"
        sleep 0.5
    done
}

check_host() {
    [ "$(id -u)" = 0 ] || fail "the rig needs root"
    [ -d /sys/fs/cgroup/memory ] || fail "the rig needs cgroup v1, but /sys/fs/cgroup/memory is missing;" \
        "use a machine that boots with systemd.unified_cgroup_hierarchy=0"
}

new_state() {
    check_host
    need catatonit ip openssl pgrep
    [ ! -e "$RIG_STATE" ] || fail "$RIG_STATE exists; run down.sh, or name another directory"
    mkdir -p "$RIG_STATE"/{home,tmp,log,images,volumes,machines}
    chmod 700 "$RIG_STATE"
    touch "$RIG_STATE/is-rig"
}

# Prints "CONTROLLERS DIRECTORY PATH" for each cgroup v1 hierarchy of this process.
hierarchies() { awk -F: '$2 { name = $2; sub("name=", "", name); print $2, "/sys/fs/cgroup/" name, $3 }' /proc/self/cgroup; }

# Start time of a live process. It tells ours from a later one with the same id.
born() { sed 's/.*) //' "/proc/$1/stat" 2> /dev/null | awk '$1 != "Z" { print $20 }'; }

# init_of DIR: prints the id of the first process of a sandbox, or fails if it has ended.
init_of() {
    local pid time
    [ -f "$1/init" ] && read -r pid time < "$1/init" && [ "$(born "$pid")" = "$time" ] && echo "$pid"
}

# sandbox_start DIR COMMAND...: runs COMMAND in new namespaces. Its cgroups lie below those of the caller, whose limits
# therefore still count.
sandbox_start() {
    local dir=$1 name mount path group pid && shift
    name=rig-$(echo "$dir" | cksum | cut -d' ' -f1)
    while read -r _ mount path; do
        group=$mount${path%/}/$name
        mkdir -p "$group"
        if [ -f "$group/cpuset.cpus" ]; then
            for file in cpuset.cpus cpuset.mems; do cat "$group/../$file" > "$group/$file"; done
        fi
        # By default, the kernel would weigh all its processes together like a single one.
        [ ! -f "$group/cpu.shares" ] || echo 4096 > "$group/cpu.shares"
        echo "$group"
    done < <(hierarchies) > "$dir/cgroups"
    (
        while read -r group; do echo $BASHPID > "$group/cgroup.procs"; done < "$dir/cgroups"
        exec setsid unshare --net --mount --pid --uts --ipc --cgroup --fork --kill-child --mount-proc "$@"
    ) < /dev/null >> "$dir/init.log" 2>&1 &
    await 20 pgrep --parent $!
    pid=$(pgrep --parent $!)
    echo "$pid $(born "$pid")" > "$dir/init"
}

# sandbox_enter DIR COMMAND...: replaces this process.
sandbox_enter() {
    local dir=$1 pid group && shift
    pid=$(init_of "$dir") || fail "nothing runs in $dir"
    while read -r group; do echo $BASHPID > "$group/cgroup.procs"; done < "$dir/cgroups"
    exec nsenter --target "$pid" --net --mount --pid --uts --ipc --cgroup env --chdir "$PWD" "$@"
}

# sandbox_stop DIR: with the first process, the kernel ends all others, and drops their mounts and networks.
sandbox_stop() {
    local pid group
    if pid=$(init_of "$1"); then kill -KILL "$pid"; fi
    [ -f "$1/cgroups" ] || return 0
    while read -r group; do
        [ ! -d "$group" ] || await 60 find "$group" -depth -type d -delete
    done < "$1/cgroups"
    rm -f "$1/init" "$1/cgroups"
}

# The first step within a sandbox: only its own cgroups and its own network's tunables stay writable.
sandbox_seal() {
    local controllers mount
    [ $$ -le 2 ] || fail "this step runs only at the start of a new sandbox"
    mount --bind /proc/sys/net /proc/sys/net
    mount --rbind /proc/sys /proc/sys
    mount -o remount,bind,ro /proc/sys
    umount --lazy /sys
    mount -t sysfs -o ro sysfs /sys
    mount -t tmpfs -o mode=755 tmpfs /sys/fs/cgroup
    while read -r controllers mount _; do
        mkdir "$mount"
        mount -t cgroup -o "${controllers/name=/none,name=}" cgroup "$mount"
    done < <(hierarchies)
    mount -t tmpfs -o mode=755 tmpfs /run
    mount -t tmpfs tmpfs /dev/shm
    mount --bind /dev/null /dev/kmsg
    ip link set lo up
}

# The second step within the outer sandbox: a read-only root, and a bridge without a route to anywhere else.
sandbox_site() {
    mount --bind "$RIG_STATE" "$RIG_STATE"
    mount -o remount,bind,ro /
    mount -t tmpfs tmpfs /var/tmp
    mount -t tmpfs tmpfs /var/lib
    hostname site
    echo '127.0.0.1 localhost site' > "$RIG_STATE/hosts"
    echo 'nameserver 127.0.0.1' > "$RIG_STATE/resolv.conf"
    mount --bind "$RIG_STATE/hosts" /etc/hosts
    mount --bind "$RIG_STATE/resolv.conf" /etc/resolv.conf
    ip link add site address 02:00:00:00:00:01 type bridge
    ip link set site up
}

# The whole environment of processes in the rig: no proxy and no credential of the caller gets in.
environment=(env -i "PATH=$rig:$PATH" "RIG_STATE=$RIG_STATE" "HOME=$RIG_STATE/home" "TMPDIR=$RIG_STATE/tmp" RIG_INSIDE=1)
for name in TERM RIG_DNS_CACHE RIG_SYNC; do [ -z "${!name:-}" ] || environment+=("$name=${!name}"); done

# Starts the calling script again within the rig, unless it is there already.
go_inside() { [ -n "${RIG_INSIDE:-}" ] || sandbox_enter "$RIG_STATE" "${environment[@]}" "$rig/${0##*/}" "$@"; }
