# shellcheck shell=bash disable=SC2034
# The places in the user's cache, and the way to install Debian's packages. The other scripts read this file.

cache="${XDG_CACHE_HOME:-$HOME/.cache}/holdfast"
tools=$cache/tools
# A virtual environment cannot be changed safely, so each list of packages gets its own.
interop="$cache/interop-$(cat tests/interop/requirements.txt tests/interop/package-lock.json | sha256sum | cut -c1-16)"
mkdir -p "$tools"

say() { printf 'setup: %s\n' "$*" >&2; }
fail() { say "$*"; exit 1; }

as_root() { if [ "$(id -u)" -eq 0 ]; then "$@"; else sudo -n "$@"; fi; }

# Installs Debian packages; fails without apt or the right to install. Scripts that run at the same time take turns.
apt_install() {
    command -v apt-get >/dev/null && as_root true 2>/dev/null || return 1
    say "installing as root, with apt: $*"
    { flock 7 && as_root apt-get update -qq &&
        as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$@"; } 7>"$cache/apt.lock" >&2
}
