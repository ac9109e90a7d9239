# shellcheck shell=sh
# Shared by install.sh and restart.sh. The optional file holdfast.env lies beside a node's directory.

# check_environment DIR
check_environment() {
    environment=$1/../holdfast.env
    # systemd would ignore such a line, and log it with its secret.
    if grep -qs '^[[:space:]]*export[[:space:]]' "$environment"; then
        echo "$environment: write NAME=value, without \`export\`" >&2 && exit 2
    fi
}

# copy_environment MACHINE DIR
copy_environment() {
    environment=$2/../holdfast.env
    [ -f "$environment" ] || return 0
    ssh "$1" 'umask 077 && cat > /etc/holdfast.env' < "$environment"
}
