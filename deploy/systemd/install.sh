#!/bin/sh
# install.sh HOST DIR: installs a node on a machine by ssh, and starts it. Run it at the top of a checkout, after
# `make release`. DIR is the node's directory from `holdfast cluster new` or `holdfast cluster add`.
# A file holdfast.env beside DIR becomes the node's environment.
set -eu
. "$(dirname "$0")/environment.sh"
[ $# -eq 2 ] || { echo "usage: $0 HOST DIR" >&2 && exit 2; }
machine=root@$1
# The node's key file may be newer than that in DIR.
if ssh "$machine" test -e /etc/holdfast/config.toml; then
    echo "$1 has a node already in /etc/holdfast; restart.sh changes its settings and program." >&2
    echo "If that node was never in a cluster, stop it, move /etc/holdfast aside, and install again." >&2
    exit 2
fi
copy_environment "$machine" "$2"
scp target/dist/holdfast "$machine:/usr/bin/holdfast"
scp deploy/systemd/holdfast.sysusers "$machine:/etc/sysusers.d/holdfast.conf"
scp deploy/systemd/holdfast.service "$machine:/etc/systemd/system/holdfast.service"
scp -r "$2" "$machine:/etc/holdfast"
ssh "$machine" 'systemd-sysusers && chown -R holdfast: /etc/holdfast && systemctl daemon-reload'
ssh "$machine" systemctl enable --now holdfast
