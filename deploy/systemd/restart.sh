#!/bin/sh
# restart.sh [OPTION]... HOST=DIR...: restarts nodes by ssh, one after the other, and stops at the first that does not
# return. Run it in an operator's shell (docs/operating/nodes.md). It needs curl and openssl.
#
# Before any node stops, the program checks the new settings on each machine whose node runs.
#
# Each machine gets the systemd unit, DIR/config.toml, and holdfast.env from beside DIR. It does not get the whole
# directory, because an old copy of the key file would bring destroyed epochs back.
#
#   --program FILE   also installs this program, and keeps the replaced one as /usr/bin/holdfast.old
#   --copy NAME      also copies DIR/NAME
#   --force          restarts a single node, and checks the cluster neither before nor afterwards
#
# HOST must be in the node's certificate. PUBLIC_PORT names another port than 7600.
# shellcheck disable=SC2029
set -eu
. "$(dirname "$0")/environment.sh"

# fail CODE MESSAGE
fail() { echo "$2" >&2 && exit "$1"; }
refuse() { fail 2 "$1; no node was restarted"; }
usage() { fail 2 "usage: $0 [--program FILE] [--copy NAME]... [--force] HOST=DIR..."; }

# Prints the node that a certificate names. A renewal does not change it.
identity() { openssl x509 -noout -ext subjectAltName | grep -o 'spiffe://[^,]*'; }

# trusts CA CERTIFICATE: names do not tell clusters apart, because a restored cluster may have the same. The CA may be
# an intermediate one, and the system's authorities do not count.
trusts() { openssl verify -no_check_time -partial_chain -trusted "$1" -untrusted "$2" "$2" > /dev/null; }

# is_readable FILE: it has a certificate, and none that is damaged.
is_readable() { openssl x509 -noout -in "$1" && openssl crl2pkcs7 -nocrl -certfile "$1" > /dev/null; }

# check_files DIR
check_files() {
    for file in $files node.pem; do
        [ -f "$1/$file" ] || refuse "$1/$file is missing"
    done
    identity < "$1/node.pem" > /dev/null || refuse "$1/node.pem names no node"
    trusts "$HOLDFAST_CA" "$1/node.pem" || refuse "$1 is not of the cluster in $HOLDFAST_CA"
    for file in $files; do
        [ "${file##*/}" != ca.pem ] || trusts "$1/$file" "$1/node.pem" || refuse "$1/$file has not signed $1/node.pem"
    done
}

# check_machine HOST DIR
check_machine() {
    repair='if that file is the wrong one, move it aside and use --copy'
    for file in $files; do
        [ "${file##*/}" != epoch.key ] || ssh "root@$1" test ! -e /etc/holdfast/epoch.key ||
            refuse "the epoch.key of $1 may be newer than that in $2, so move it aside first"
    done
    # `--copy` must be able to replace a damaged or missing certificate, so each is checked only if it is readable.
    ssh "root@$1" 'cat /etc/holdfast/ca.pem || true' > "$installed"
    if is_readable "$installed"; then
        trusts "$installed" "$2/node.pem" || refuse "/etc/holdfast/ca.pem on $1 is not of the cluster of $2; $repair"
    fi
    ssh "root@$1" 'cat /etc/holdfast/node.pem || test -f /etc/holdfast/config.toml' > "$installed"
    if is_readable "$installed" && found=$(identity < "$installed"); then
        wanted=$(identity < "$2/node.pem")
        [ "$found" = "$wanted" ] || refuse "$1 runs $found, but $2 is for $wanted"
        trusts "$HOLDFAST_CA" "$installed" ||
            refuse "/etc/holdfast/node.pem on $1 is not of the cluster in $HOLDFAST_CA; $repair"
    fi
    case $1 in *:*) kind=ip ;; *[!0-9.]*) kind=host ;; *) kind=ip ;; esac
    openssl x509 -noout -in "$2/node.pem" "-check$kind" "$1" | grep -q 'does match' || refuse "$2/node.pem is not for $1"
}

# copy_program HOST
copy_program() {
    scp "$program" "root@$1:/usr/bin/holdfast.new"
    ssh "root@$1" 'chmod 755 /usr/bin/holdfast.new && /usr/bin/holdfast.new --version' ||
        refuse "$program does not run on $1, so build it for that machine"
}

# check_settings HOST DIR: tries the new files in a directory of their own, with links to the files that stay.
check_settings() {
    checker=/usr/bin/holdfast${program:+.new} trial=/etc/holdfast.new
    state=$(ssh "root@$1" 'systemctl is-active holdfast > /dev/null || echo down')
    [ "$state" != down ] || return 0
    options=$(ssh "root@$1" "$checker node --help")
    case $options in
        *--check*) ;;
        *) echo "the program for $1 is too old to check its settings" >&2 && return ;;
    esac
    ssh "root@$1" "rm -rf $trial && install -d -m 700 $trial"
    for file in $files; do scp "$2/$file" "root@$1:$trial/"; done
    [ ! -f "$2/../holdfast.env" ] || scp "$2/../holdfast.env" "root@$1:$trial/"
    ssh "root@$1" "set -e; trap 'rm -rf $trial' EXIT; cd $trial
        chown -R holdfast: . /etc/holdfast
        for file in /etc/holdfast/* /etc/holdfast.env; do [ -e \"\${file##*/}\" ] || ln -s \"\$file\" .; done
        sed -i 's#/etc/holdfast/#$trial/#g' config.toml
        systemd-run --quiet --pipe --wait --collect --uid=holdfast --property=EnvironmentFile=-$trial/holdfast.env \
            $checker node --check --config $trial/config.toml" < /dev/null ||
        refuse "the node of $1 would not start with the files of $2"
}

# install_program HOST
install_program() {
    ssh "root@$1" 'cmp -s /usr/bin/holdfast.new /usr/bin/holdfast || ln -f /usr/bin/holdfast /usr/bin/holdfast.old'
    ssh "root@$1" mv /usr/bin/holdfast.new /usr/bin/holdfast
}

: "${HOLDFAST_CA:?must name the CA certificate of the cluster}"
[ -r "$HOLDFAST_CA" ] || refuse "$HOLDFAST_CA cannot be read"
command -v openssl > /dev/null || refuse "openssl is missing"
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
    check_files "${node#*=}"
    check_machine "${node%%=*}" "${node#*=}"
    check_environment "${node#*=}"
done
for node; do
    [ -z "$program" ] || copy_program "${node%%=*}"
    check_settings "${node%%=*}" "${node#*=}"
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
