#!/bin/bash
# kube-machine.sh start N [ZONE]   starts the machine mN, or starts it again with its disk
# kube-machine.sh kill N           pulls its cable, and ends all its processes
# kube-machine.sh run N COMMAND... runs a command on it
. "$(dirname "$0")/sandbox.sh"
go_inside "$@"
action=$1 number=$2 && shift 2
name=m$number dir=$RIG_STATE/machines/m$number address=10.200.0.$((10 + number)) pods=10.244.$number.0/24

configure() {
    mkdir -p cni
    cat > cni/rig.conflist <<END
{"cniVersion": "0.4.0", "name": "rig", "plugins": [{"type": "ptp",
  "ipam": {"type": "host-local", "subnet": "$pods", "routes": [{"dst": "0.0.0.0/0"}]}}]}
END
    cat > containerd.toml <<END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "pause:rig"
# A lower score needs CAP_SYS_RESOURCE.
restrict_oom_score_adj = true
disable_apparmor = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "$(dirname "$(command -v containerd)")/../lib/cni"
conf_dir = "$dir/cni"
END
    cat > kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
oomScoreAdj: $(cat /proc/self/oom_score_adj)
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
protectKernelDefaults: true
cgroupDriver: cgroupfs
failCgroupV1: false
failSwapOn: false
clusterDNS: [10.200.0.1]
clusterDomain: cluster.local
resolvConf: ""
volumePluginDir: /run/flex
syncFrequency: ${RIG_SYNC:-60}s
# A deleted image could not be pulled again.
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: 100Mi}
END
}

boot() {
    sandbox_seal
    hostname "$name"
    cd "$dir"
    mount --bind lib /var/lib
    mount --bind log /var/log
    # The kubelet insists on these values. It reads them from plain files, and the host keeps its own.
    for tunable in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
        kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
        echo "${tunable#*=}" > "/run/${tunable##*/}"
        mount --bind -o ro "/run/${tunable##*/}" "/proc/sys/${tunable%=*}"
    done
    mount --make-rshared /
    await 30 ip link show eth0
    ip address add "$address/24" dev eth0
    ip link set eth0 up
    ip route add default via 10.200.0.1
    sysctl -q net.ipv4.ip_forward=1
    configure
    containerd --config containerd.toml > log/containerd.log 2>&1 &
    await 60 ctr version
    for image in "$RIG_STATE"/images/*.tar; do ctr --namespace k8s.io images import "$image"; done
    kubelet --config kubelet.yaml --kubeconfig "$RIG_STATE/kubeconfig" --node-ip "$address" \
        --node-labels "topology.kubernetes.io/zone=$(cat zone)" > log/kubelet.log 2>&1 &
    await 120 kubectl get node "$name"
    # The size of the conntrack table belongs to the host.
    kube-proxy --kubeconfig "$RIG_STATE/kubeconfig" --cluster-cidr 10.244.0.0/16 --conntrack-max-per-core 0 \
        > log/kube-proxy.log 2>&1 &
    wait
}

case $action in
    boot) boot ;;
    start)
        ! init_of "$dir" > /dev/null || fail "$name runs already"
        mkdir -p "$dir"/{lib,log}
        [ -f "$dir/zone" ] || echo "${1:?name a zone}" > "$dir/zone"
        sandbox_start "$dir" catatonit -- "$rig/kube-machine.sh" boot "$number"
        ip link add "$name" master site up type veth peer eth0 address "02:00:00:00:01:$((10 + number))" netns "$(init_of "$dir")"
        ip route replace "$pods" via "$address"
        await 180 kubectl wait --for condition=Ready "node/$name" ;;
    kill) ip link delete "$name" && sandbox_stop "$dir" ;;
    run) sandbox_enter "$dir" "$@" ;;
    *) fail "unknown action $action" ;;
esac
