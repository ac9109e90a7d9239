# Shared by install.sh and restart.sh.

# copy_environment MACHINE DIR: installs the file holdfast.env from beside a node's directory, if there is one.
copy_environment() {
    environment=$2/../holdfast.env
    [ -f "$environment" ] || return 0
    # systemd would ignore such a line, and log it with its secret.
    if grep -q '^[[:space:]]*export[[:space:]]' "$environment"; then
        echo "$environment: write NAME=value, without \`export\`" >&2 && exit 2
    fi
    ssh "$1" 'umask 077 && cat > /etc/holdfast.env' < "$environment"
}
