#!/bin/sh
# restart.sh [--program FILE] [--copy NAME]... HOST=DIR...: restarts nodes by ssh, one after the other, and stops at the
# first that does not return. Run it in an operator's shell (docs/operating/nodes.md). It needs curl.
#
# Each machine gets the systemd unit, DIR/config.toml, and holdfast.env from beside DIR. It does not get the whole
# directory, because an old copy of the key file would bring destroyed epochs back.
#
#   --program FILE   also installs this program
#   --copy NAME      also copies DIR/NAME
#
# HOST must be in the node's certificate. PUBLIC_PORT names another port than 7600.
set -eu
. "$(dirname "$0")/environment.sh"
usage() { echo "usage: $0 [--program FILE] [--copy NAME]... HOST=DIR..." >&2 && exit 2; }
: "${HOLDFAST_CA:?must name the CA certificate of the cluster}"
program='' files=config.toml
while [ $# -ge 2 ]; do
    case $1 in
        --program) program=$2 ;;
        --copy) files="$files $2" ;;
        *) break ;;
    esac
    shift 2
done
[ $# -gt 0 ] || usage
for node; do
    case $node in ?*=?*) ;; *) usage ;; esac
    for file in $files; do
        [ -f "${node#*=}/$file" ] || { echo "${node#*=}/$file is missing; no node was restarted" >&2 && exit 2; }
    done
done

# If a node is down already, the first restart could cost the majority.
holdfast admin status --wait self_healing --deadline 15s
for node; do
    host=${node%%=*} dir=${node#*=}
    machine=root@$host
    echo "restarting $host"
    copy_environment "$machine" "$dir"
    for file in $files; do scp "$dir/$file" "$machine:/etc/holdfast/"; done
    scp "$(dirname "$0")/holdfast.service" "$machine:/etc/systemd/system/holdfast.service"
    if [ -n "$program" ]; then
        scp "$program" "$machine:/usr/bin/holdfast.new"
        ssh "$machine" mv /usr/bin/holdfast.new /usr/bin/holdfast
    fi
    ssh "$machine" 'chown -R holdfast: /etc/holdfast && systemctl daemon-reload && systemctl restart holdfast'
    ready="https://$host:${PUBLIC_PORT:-7600}/readyz?voting"
    curl --silent --fail --retry 900 --retry-delay 1 --cacert "$HOLDFAST_CA" "$ready" > /dev/null ||
        { echo "$ready fails (curl: $?); read \`journalctl -u holdfast\` on $host" >&2 && exit 3; }
    holdfast admin status --wait self_healing --deadline 15m
done
