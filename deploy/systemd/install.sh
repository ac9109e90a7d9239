#!/bin/sh
# install.sh HOST DIR: installs a node on a machine by ssh, and starts it. Run it at the top of a release's archive,
# or of a checkout after `make release-program`. DIR is the node's directory from `holdfast cluster new` or
# `holdfast cluster add`. A file holdfast.env beside DIR becomes the node's environment.
set -eu
. "$(dirname "$0")/environment.sh"
[ $# -eq 2 ] || { echo "usage: $0 HOST DIR" >&2 && exit 2; }
[ -f "$2/config.toml" ] || { echo "$2/config.toml is missing; name a node's directory" >&2 && exit 2; }
check_environment "$2"
machine=root@$1
# The node's key file may be newer than that in DIR. A failure of ssh must not count as an empty machine.
found=$(ssh "$machine" 'if [ -e /etc/holdfast/config.toml ] || [ -e /etc/holdfast/epoch.key ]; then echo yes; fi')
if [ -n "$found" ]; then
    echo "$1 has a node already in /etc/holdfast; restart.sh changes its settings and program." >&2
    echo "If that node was never in a cluster, stop it, move /etc/holdfast aside, and install again." >&2
    exit 2
fi
copy_environment "$machine" "$2"
scp target/dist/holdfast "$machine:/usr/bin/holdfast"
ssh "$machine" 'chmod 755 /usr/bin/holdfast && /usr/bin/holdfast --version'
ssh "$machine" 'mkdir -p /etc/sysusers.d && install -d -m 700 /etc/holdfast'
scp deploy/systemd/holdfast.sysusers "$machine:/etc/sysusers.d/holdfast.conf"
scp deploy/systemd/holdfast.service "$machine:/etc/systemd/system/holdfast.service"
scp -r "$2"/* "$machine:/etc/holdfast/"
ssh "$machine" 'systemd-sysusers && chown -R holdfast: /etc/holdfast && systemctl daemon-reload'
ssh "$machine" systemctl enable --now holdfast
