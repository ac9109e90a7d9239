#!/bin/bash
# kube-up.sh [ZONE]...: starts Kubernetes with one machine for each ZONE (default: zone-a zone-b zone-c), named m1, m2
# and so on. See ../README.md.
. "$(dirname "$0")/sandbox.sh"
site=10.200.0.1

daemon() { "$@" > "$RIG_STATE/log/${1##*/}.log" 2>&1 & }

credentials() {
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 30 -subj /CN=rig \
        -addext "subjectAltName=IP:$site,IP:10.96.0.1" -keyout api.key -out api.crt
    openssl genrsa -out accounts.key 2048
    local token && token=$(openssl rand -hex 16)
    echo "$token,admin,admin,system:masters" > tokens.csv
    cat > kubeconfig <<END
apiVersion: v1
kind: Config
clusters: [{name: rig, cluster: {server: "https://$site:6443", certificate-authority: "$PWD/api.crt"}}]
users: [{name: rig, user: {token: "$token"}}]
contexts: [{name: rig, context: {cluster: rig, user: rig}}]
current-context: rig
END
    install -D -m 600 kubeconfig home/.kube/config
}

control_plane() {
    sandbox_seal
    sandbox_site
    cd "$RIG_STATE"
    ip address add $site/24 dev site
    sysctl -q net.ipv4.ip_forward=1 net.ipv4.conf.{all,site}.send_redirects=0
    credentials
    daemon etcd --data-dir /run/etcd
    daemon kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address $site --bind-address $site \
        --tls-cert-file api.crt --tls-private-key-file api.key --token-auth-file tokens.csv --authorization-mode RBAC \
        --service-account-key-file accounts.key --service-account-signing-key-file accounts.key \
        --service-account-issuer https://kubernetes.default.svc --service-cluster-ip-range 10.96.0.0/16 \
        --kubelet-preferred-address-types InternalIP
    await 180 kubectl get --raw /readyz
    daemon kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 \
        --service-account-private-key-file accounts.key --root-ca-file api.crt --flex-volume-plugin-dir /run/flex
    daemon kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0
    cat > Corefile <<END
.:53 {
    bind $site
    errors
    kubernetes cluster.local {
        kubeconfig $PWD/kubeconfig rig
        ttl ${RIG_DNS_CACHE:-30}
    }
    cache 30
}
svc:53 {
    bind $site
    template ANY ANY {
        rcode NXDOMAIN
    }
}
END
    daemon coredns -conf Corefile
    daemon kubectl proxy --port 8001
    daemon "$rig/cloud.py"
    touch ready
    wait
}

case ${1:-} in --control-plane) control_plane && exit ;; esac

if [ -z "${RIG_INSIDE:-}" ]; then
    need etcd kube-{apiserver,controller-manager,scheduler,proxy} kubelet kubectl coredns containerd ctr runc buildah \
        iptables python3
    new_state
    sandbox_start "$RIG_STATE" "${environment[@]}" catatonit -- "$rig/kube-up.sh" --control-plane
    await 200 test -e "$RIG_STATE/ready"
fi
go_inside "$@"

kube-image.sh pause
[ $# -gt 0 ] || set -- zone-a zone-b zone-c
number=0 jobs=()
for zone; do
    number=$((number + 1))
    kube-machine.sh start $number "$zone" &
    jobs+=($!)
done
for job in "${jobs[@]}"; do wait "$job"; done
await 60 kubectl get serviceaccount default
kubectl get nodes --label-columns topology.kubernetes.io/zone
