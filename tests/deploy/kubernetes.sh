#!/bin/bash
# kubernetes.sh STEP...: follows docs/operating/kubernetes.md, and causes the faults for which it has steps.
# The page defines the function `inside`.
. "$(dirname "$0")/steps.sh"

page() { follow kubernetes "$@"; }
upgrade() { helm upgrade holdfast deploy/helm/holdfast --reuse-values "$@"; }
# field POD PATH
field() { kubectl get pod "holdfast-$1" --output "jsonpath={$2}"; }
# of_nodes PATH: prints this field of each node's pod.
of_nodes() { kubectl get pods --selector app.kubernetes.io/component=node --output "jsonpath={.items[*]$1}"; }
machine_of() { field "$1" .spec.nodeName | tr -d m; }
has_members() { [ "$(holdfast admin nodes | grep -cw active)" = "$1" ]; }
is_degraded() { holdfast admin status | grep '^self_healing *false'; }
is_another_container() { [ "$(field "$1" '.status.containerStatuses[0].containerID')" != "$2" ]; }

# reboot POD: its machine loses power, and the same pod must start again.
reboot() {
    local number container
    number=$(machine_of "$1")
    container=$(field "$1" '.status.containerStatuses[0].containerID')
    kube-machine.sh kill "$number"
    kube-machine.sh start "$number"
    await 180 is_another_container "$1" "$container"
    kubectl wait --for condition=Ready "pod/holdfast-$1" --timeout 3m
    holdfast admin status --wait self_healing --deadline 3m
}

# runs_release DIR
runs_release() {
    local pod
    for pod in $(of_nodes .metadata.name); do
        prints "$("$1/target/dist/holdfast" --version)" kubectl exec "$pod" -- holdfast --version
    done
}

# install_release DIR
install_release() {
    use_release "$1"
    kube-image.sh holdfast "$1/target/dist/holdfast" "$(holdfast --version | cut -d' ' -f2)"
    echo 10.200.0.100 wallets.example.org >> /etc/hosts
    start_buckets 10.200.0.1
    page Install
    create_wallet holdfast-a-0
}

step_install() {
    install_release "$NEW"
    page 'Where commands run'
    [ "$(tar -tf report.tar.gz | grep -c 'status.json$')" = 3 ]
    prints 'reaches all' inside doctor
    inside admin status --endpoints https://holdfast.holdfast.svc:7600
}

step_settings() {
    refused holdfast-check upgrade --set settings.memory.block_cache_mb=64
    prints block_cache_mb kubectl logs holdfast-check --all-containers
    # Even without the check, the mistake reaches no running pod.
    upgrade --no-hooks --set settings.memory.block_cache_mb=64
    reboot c-0
    helm rollback holdfast 1
    kubectl wait --for condition=Complete job --all --timeout 3m
}

step_drain() {
    local before
    before=$(machine_of a-0)
    page 'Drain a machine' 1
    await 60 prints Running field a-0 .status.phase
    [ "$(machine_of a-0)" != "$before" ]
    page 'Drain a machine' 2
}

step_dead_machine() {
    local dead
    dead=$(machine_of a-0)
    kube-machine.sh kill "$dead"
    await 60 is_degraded
    page 'Dead machine' 1
    [ "$(machine_of a-0)" != "$dead" ]
    inside admin status
    kube-machine.sh start "$dead"
    page 'Dead machine' 2
}

step_lost_volume() {
    local volume
    volume=$(kubectl get pvc data-holdfast-b-0 --output 'jsonpath={.spec.volumeName}')
    page 'Lost volume'
    await 60 test ! -e "$RIG_STATE/volumes/$volume"
    has_members 3
}

step_grow_volumes() {
    local before
    before=$(of_nodes .metadata.uid)
    refused 'Grow the volumes' upgrade --set storage.size=200Gi
    page 'Grow the volumes'
    [ "$(of_nodes .metadata.uid)" = "$before" ]
    prints '200Gi 200Gi 200Gi' kubectl get pvc --output 'jsonpath={.items[*].spec.resources.requests.storage}'
}

step_grow() {
    page 'Add nodes'
    has_members 5
    refused holdfast-check helm rollback holdfast
    prints 'lacks these members' kubectl logs holdfast-check --all-containers
    [ "$(of_nodes .metadata.name | wc -w)" = 5 ]
    [ -z "$(of_nodes .metadata.deletionTimestamp)" ]
    page 'Checks of a release'
}

step_shrink() {
    has_members 5 || page 'Add nodes'
    # The new pod mounts the Secret of holdfast-a-1, and must survive its deletion.
    kubectl delete pod holdfast-a-0
    await 180 kubectl wait --for condition=Ready pod/holdfast-a-0
    holdfast admin status --wait self_healing --deadline 3m
    page 'Remove nodes'
    has_members 3
    reboot a-0
}

step_renew() {
    local pod before operator
    before=$(of_nodes '.status.containerStatuses[0].containerID')
    operator=$(kubectl get secret holdfast-operator-tls --output 'jsonpath={.data}')
    page 'Renew certificates'
    for pod in a-0 b-0 c-0; do await 180 presents "$(field $pod .status.podIP)" new-cluster/holdfast-$pod/node.pem; done
    [ "$(of_nodes '.status.containerStatuses[0].containerID')" = "$before" ]
    [ "$(kubectl get secret holdfast-operator-tls --output 'jsonpath={.data}')" != "$operator" ]
    inside admin status --wait self_healing
}

step_backup() {
    cp pushes.log backed-up
    page Backups
}

step_restore() {
    [ -e backed-up ] || step_backup
    stop_writer
    kubectl delete statefulset holdfast-b holdfast-c --cascade=foreground
    await 60 prints 'self_healing  false' inside admin status
    page Rescue
    page Restore 1
    page Restore 2
    await 90 holdfast admin status
    cp -a phone copy
    refused restor holdfast wallet pull --profile copy --deadline 3s
    page Restore 3
    has_records spare backed-up
    wallet heal --profile phone
    start_writer
}

step_upgrade() {
    kube-image.sh holdfast "$NEW/target/dist/holdfast" 0.2.0
    install_release "$OLD"
    use_release "$NEW"
    page Upgrade 1
    # A pod of the old chart must still find its settings.
    reboot c-0
    runs_release "$OLD"
    page Upgrade 2
    runs_release "$NEW"
    page 'Where commands run'
}

step_rollback() {
    page 'Roll back'
    runs_release "$OLD"
}

run_steps "$@"
