#!/bin/sh
# restart.sh [OPTION]... HOST=DIR...: restarts nodes by ssh, one after the other, and stops at the first that does not
# return. Run it in an operator's shell (docs/operating/nodes.md). It needs curl and openssl.
#
# Each machine gets the systemd unit, DIR/config.toml, and holdfast.env from beside DIR. It does not get the whole
# directory, because an old copy of the key file would bring destroyed epochs back.
#
#   --program FILE   also installs this program, and keeps the replaced one as /usr/bin/holdfast.old
#   --copy NAME      also copies DIR/NAME
#   --force          restarts a single node, and checks the cluster neither before nor afterwards
#
# HOST must be in the node's certificate. PUBLIC_PORT names another port than 7600.
set -eu
. "$(dirname "$0")/environment.sh"

# fail CODE MESSAGE
fail() { echo "$2" >&2 && exit "$1"; }
usage() { fail 2 "usage: $0 [--program FILE] [--copy NAME]... [--force] HOST=DIR..."; }

# Prints the node that a certificate names. A renewal does not change it.
identity() { openssl x509 -noout -ext subjectAltName | grep -o 'spiffe://[^,]*'; }

# trusts CA CERTIFICATE: names do not tell clusters apart, because a restored cluster may have the same.
trusts() { openssl verify -no_check_time -CAfile "$1" -untrusted "$2" "$2" > /dev/null; }

# check_node HOST DIR
check_node() {
    for file in $files node.pem; do
        [ -f "$2/$file" ] || fail 2 "$2/$file is missing; no node was restarted"
    done
    wanted=$(identity < "$2/node.pem") || fail 2 "$2/node.pem names no node; no node was restarted"
    trusts "$HOLDFAST_CA" "$2/node.pem" || fail 2 "$2 is not of the cluster in $HOLDFAST_CA; no node was restarted"
    for file in $files; do
        [ "${file##*/}" != epoch.key ] || ssh "root@$1" test ! -e /etc/holdfast/epoch.key ||
            fail 2 "the epoch.key of $1 may be newer than that in $2, so move it aside first; no node was restarted"
    done
    certificate=$(ssh "root@$1" 'cat /etc/holdfast/node.pem || test -f /etc/holdfast/config.toml')
    # `--copy` must be able to replace a damaged or missing certificate, so each is checked only if it is readable.
    if ssh "root@$1" cat /etc/holdfast/ca.pem > "$installed" && openssl x509 -noout -in "$installed"; then
        trusts "$installed" "$2/node.pem" ||
            fail 2 "/etc/holdfast/ca.pem on $1 is not of the cluster of $2; no node was restarted"
    fi
    found=$(echo "$certificate" | identity) || return 0
    [ "$found" = "$wanted" ] || fail 2 "$1 runs $found, but $2 is for $wanted; no node was restarted"
    echo "$certificate" > "$installed"
    trusts "$HOLDFAST_CA" "$installed" ||
        fail 2 "/etc/holdfast/node.pem on $1 is not of the cluster in $HOLDFAST_CA; no node was restarted"
}

# install_program HOST
install_program() {
    scp "$program" "root@$1:/usr/bin/holdfast.new"
    ssh "root@$1" 'chmod 755 /usr/bin/holdfast.new && /usr/bin/holdfast.new --version' ||
        fail 2 "$program does not run on $1, whose node is unchanged; build it for that machine"
    ssh "root@$1" 'cmp -s /usr/bin/holdfast.new /usr/bin/holdfast || ln -f /usr/bin/holdfast /usr/bin/holdfast.old'
    ssh "root@$1" mv /usr/bin/holdfast.new /usr/bin/holdfast
}

: "${HOLDFAST_CA:?must name the CA certificate of the cluster}"
installed=$(mktemp)
trap 'rm -f "$installed"' EXIT
program='' files=config.toml force=''
while [ $# -ge 2 ]; do
    case $1 in
        --program) program=$2 && shift 2 ;;
        --copy) files="$files $2" && shift 2 ;;
        --force) force=yes && shift ;;
        *) break ;;
    esac
done
[ $# -gt 0 ] || usage
[ -z "$force" ] || [ $# -eq 1 ] || fail 2 "--force takes one node, because it does not wait for its return"
for node; do
    case $node in ?*=?*) ;; *) usage ;; esac
    check_node "${node%%=*}" "${node#*=}"
    check_environment "${node#*=}"
done

# If a node is down already, the first restart could cost the majority.
if [ -z "$force" ]; then
    holdfast admin status --wait self_healing --deadline 15s ||
        fail $? "no node was restarted; to repair a node that is down, name it alone with --force"
fi
for node; do
    host=${node%%=*} dir=${node#*=}
    machine=root@$host
    remedy="read \`journalctl -u holdfast\` on $host, correct the cause, and name this node alone with --force"
    echo "restarting $host"
    [ -z "$program" ] || install_program "$host"
    copy_environment "$machine" "$dir"
    for file in $files; do scp "$dir/$file" "$machine:/etc/holdfast/"; done
    scp "$(dirname "$0")/holdfast.service" "$machine:/etc/systemd/system/holdfast.service"
    ssh "$machine" 'chown -R holdfast: /etc/holdfast && systemctl daemon-reload && systemctl restart holdfast' ||
        fail 1 "the node did not start; $remedy"
    [ -z "$force" ] || exit 0
    ready="https://$host:${PUBLIC_PORT:-7600}/readyz?voting"
    curl --silent --fail --retry 900 --retry-delay 1 --cacert "$HOLDFAST_CA" "$ready" > /dev/null ||
        fail 3 "$ready fails (curl: $?); $remedy"
    holdfast admin status --wait self_healing --deadline 15m
done
