#!/bin/bash
# systemd.sh systemd: follows the manual on three machines with systemd, beginning with the old program.
# shellcheck disable=SC2029
. "$(dirname "$0")/steps.sh"

hosts=(10.0.0.1 10.0.1.1 10.0.2.1)
on_all() { for host in "${hosts[@]}"; do ssh "root@$host" "$@"; done; }

a_typo_stops_no_node() {
    local before
    before=$(on_all systemctl show --property MainPID holdfast)
    echo 'typo = 1' >> new-cluster/c/config.toml
    refused typo follow nodes 'Rolling restart'
    [ "$(on_all systemctl show --property MainPID holdfast)" = "$before" ]
    on_all holdfast node --check --config /etc/holdfast/config.toml
    sed -i /^typo/d new-cluster/c/config.toml
}

backups_go_to_a_shared_directory() {
    follow install 'Backups in a directory'
    sed -i 's#s3://backups/example#/srv/shared/holdfast#' new-cluster/*/config.toml
    follow nodes 'Rolling restart'
    holdfast admin backup now
    await 120 prints Z- holdfast admin backup list --from "$RIG_STATE/shared/holdfast" --scheduled
    [ "$(on_all id -u holdfast | sort -u)" = 760 ]
}

a_node_starts_without_the_share() {
    ssh root@10.0.2.1 'umount /srv/shared && systemctl restart holdfast'
    holdfast admin status --wait self_healing
}

step_systemd() {
    use_release "$NEW"
    ln -sfn "$OLD/target" target
    start_buckets 10.0.255.1
    # With this user, the machines differ in their next free id.
    ssh root@10.0.1.1 useradd --system other
    follow install 'Create a cluster'
    follow install 'Protect the authority'
    follow install 'Try a wallet'
    create_wallet a
    use_release "$NEW"
    follow nodes Upgrade
    [ "$(on_all holdfast --version | sort -u)" = "$(holdfast --version)" ]
    a_typo_stops_no_node
    follow network 'Renew certificates' 1
    await 30 presents 10.0.0.1 new-cluster/a/node.pem
    backups_go_to_a_shared_directory
    a_node_starts_without_the_share
}

run_steps "$@"
