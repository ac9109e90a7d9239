#!/bin/bash
# systemd-up.sh ROOT [ADDRESS]...: boots one machine with systemd and sshd for each ADDRESS in 10.0.0.0/16 (default:
# those of docs/operating/install.md). ROOT is a Debian tree, which stays unchanged. All machines share /srv/shared.
# enter.sh and down.sh serve this rig too. See ../README.md.
. "$(dirname "$0")/sandbox.sh"

# boot ROOT ADDRESS
boot() {
    local name=m${2//./-} status=133
    local dir=$RIG_STATE/machines/$name
    mkdir -p "$dir"/{upper,work,root} "/sys/fs/cgroup/systemd/$name"
    echo $BASHPID > "/sys/fs/cgroup/systemd/$name/cgroup.procs"
    mount -t overlay -o "lowerdir=$1,upperdir=$dir/upper,workdir=$dir/work" overlay "$dir/root"
    echo "$name" > "$dir/root/etc/hostname"
    openssl rand -hex 16 > "$dir/root/etc/machine-id"
    : > "$dir/root/etc/resolv.conf"
    install -D -m 600 "$HOME/key.pub" "$dir/root/root/.ssh/authorized_keys"
    printf '[Match]\nName=host0\n[Network]\nAddress=%s/16\nLinkLocalAddressing=no\n' "$2" > "$dir/root/etc/systemd/network/10-rig.network"
    systemctl --root "$dir/root" enable systemd-networkd
    systemctl --root "$dir/root" mask timers.target
    # 133 asks for a reboot.
    while [ $status = 133 ]; do
        ip link delete "vb-$name" 2> /dev/null || true
        SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=0 systemd-nspawn --boot --directory "$dir/root" --machine "$name" --register no \
            --keep-unit --network-bridge site --link-journal no --resolv-conf off --console read-only \
            --bind "$RIG_STATE/shared:/srv/shared" && status=0 || status=$?
    done
}

if [ "${1:-}" = --site ]; then
    root=$2 && shift 2
    sandbox_seal
    sandbox_site
    ip address add 10.0.255.1/16 dev site
    # ssh ignores HOME, and reads its files from root's home directory.
    ssh-keygen -q -t ed25519 -N '' -f "$HOME/key"
    printf 'IdentityFile %s\nUserKnownHostsFile %s\nStrictHostKeyChecking accept-new\nLogLevel ERROR\n' \
        "$HOME/key" "$HOME/known" > "$HOME/ssh_config"
    mount --bind "$HOME/ssh_config" /etc/ssh/ssh_config
    [ ! -d ~root/.ssh ] || mount -t tmpfs tmpfs ~root/.ssh
    for address; do boot "$root" "$address" > "$RIG_STATE/log/$address.log" 2>&1 & done
    for address; do await 90 ssh "root@$address" true; done
    touch "$RIG_STATE/ready"
    wait
    exit
fi

[ -x "${1:-}/usr/sbin/sshd" ] || fail "usage: $0 ROOT [ADDRESS]..."
root=$(realpath "$1") && shift
[ $# -gt 0 ] || set -- 10.0.0.1 10.0.1.1 10.0.2.1
need systemd-nspawn ssh
new_state
mkdir "$RIG_STATE/shared"
sandbox_start "$RIG_STATE" "${environment[@]}" catatonit -- "$rig/systemd-up.sh" --site "$root" "$@"
await 120 test -e "$RIG_STATE/ready"
