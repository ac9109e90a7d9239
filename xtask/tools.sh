#!/usr/bin/env bash
# Installs the tools of one kind of checks, unless they are there. It names each before it installs it.
#
#   xtask/tools.sh lint      ruff, mypy, Biome, shellcheck and actionlint, into the user's cache
#   xtask/tools.sh nextest   the test runner, unless it is on the path
#   xtask/tools.sh faults    programs that inject faults, for `make test-faults` and the chaos tests
#   xtask/tools.sh system    third-party servers, clients and toolchains, for `make test-system`
#   xtask/tools.sh deploy    Kubernetes, containerd and a Debian with systemd, for `make test-deploy`
#   xtask/tools.sh deny      cargo-deny
#   xtask/tools.sh platforms Ceph, Swift and the toolchains for phones, for `make test-platforms`
#   xtask/tools.sh python    the tools that pack the wheel and test it
#   xtask/tools.sh docs      mdBook
#   xtask/tools.sh web       npm, for TypeScript and the web example
#   xtask/tools.sh release   buildah, npm and Helm
#   xtask/tools.sh bench     etcd, Vault, SoftHSM2 and an SD-JWT library
#
# Servers are only unpacked into the cache, because Debian would start them. A missing tool fails this script, unless
# ALLOW_SKIPPED=1.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=xtask/install.sh
. xtask/install.sh
exec 8>"$tools/lock"
flock 8

missing() {
    say "$1 could not be installed"
    [ "${ALLOW_SKIPPED:-}" = 1 ] || fail "install it by hand, or skip its tests with ALLOW_SKIPPED=1"
}

# Installs the package of each missing NAME:PACKAGE. A name is a program, or a pattern of files.
from_apt() {
    local tool packages=()
    for tool in "$@"; do
        PATH="$PATH:/usr/sbin:/sbin" command -v "${tool%:*}" >/dev/null || compgen -G "${tool%:*}" >/dev/null ||
            packages+=("${tool#*:}")
    done
    [ ${#packages[@]} -eq 0 ] || apt_install "${packages[@]}" || missing "${packages[*]}"
}

# once DIRECTORY COMMAND...: fills a directory, which is the command's first argument. An interrupted attempt leaves no mark.
once() {
    local directory=$1 command=$2
    [ ! -e "$directory/complete" ] || return 0
    rm -rf "$directory"
    if "$command" "$directory" "${@:3}" >&2; then touch "$directory/complete"; else missing "$directory"; fi
}

unpack() (
    mkdir -p "$1" && cd "$1" && shift || return 1
    say "unpacking into $PWD: $*"
    apt-get download -qq "$@" >/dev/null 2>&1 || { as_root apt-get update -qq && apt-get download -qq "$@"; } || return 1
    for package in *.deb; do dpkg-deb -x "$package" . && rm "$package" || return 1; done
)

# As unpack, with the packages that these need and this machine lacks.
unpack_with_dependencies() {
    local packages
    apt-cache show "$2" >/dev/null 2>&1 || as_root apt-get update -qq || return 1
    mapfile -t packages < <(apt-get install --simulate --no-install-recommends "${@:2}" | awk '/^Inst / { print $2 }')
    unpack "$1" "${packages[@]}" "${@:2}"
}

# The package `postgresql` only names the version of this release of Debian.
unpack_postgres() {
    local server
    apt-cache show postgresql >/dev/null 2>&1 || as_root apt-get update -qq || return 1
    server=$(apt-cache depends postgresql | awk '$1 == "Depends:" { print $2; exit }')
    unpack_with_dependencies "$1" "$server" "${server/-/-client-}"
}

from_pypi() {
    say "installing into $1, with pip: ${*:2}"
    python3 -m venv "$1/venv" >/dev/null 2>&1 || { apt_install python3-venv && python3 -m venv --clear "$1/venv"; } &&
        "$1/venv/bin/python" -m pip install --quiet --disable-pip-version-check --no-compile "${@:2}"
}

from_conda() {
    command -v micromamba >/dev/null || { say "micromamba is missing; see https://mamba.readthedocs.io"; return 1; }
    say "installing into $1, from conda-forge: ${*:2}"
    micromamba create -q -y -p "$1" -c conda-forge --no-deps "${@:2}"
}

install_nextest() {
    if command -v micromamba >/dev/null; then
        from_conda "$1" cargo-nextest=0.9
    else
        say "compiling into $1, which takes some minutes: cargo-nextest"
        CARGO_PROFILE_DEV_DEBUG=false cargo install --quiet --debug --locked --no-default-features --root "$1" cargo-nextest@0.9.143
    fi
}

install_servers() {
    from_conda "$1" kubernetes-client=1.34 kubernetes-helm=4.2 docker-compose=5.5 minio-server=2025.01 vault=2.0
}

install_clients() {
    from_pypi "$1" --requirement tests/interop/requirements.txt &&
        cp tests/interop/package.json tests/interop/package-lock.json "$1/" &&
        say "installing into $1, with npm: tests/interop/package.json" &&
        (cd "$1" && npm ci --ignore-scripts --silent --no-audit --no-fund)
}

# The root file system of a machine with systemd and sshd, from the mirror and release that apt uses.
install_machine() {
    local release mirror
    # shellcheck disable=SC2016
    read -r release mirror < <(apt-get indextargets --format '$(CODENAME) $(REPO_URI)' 'Label: Debian' | sort)
    say "installing into $1, with debootstrap: Debian $release with systemd and sshd"
    as_root unshare --mount debootstrap --variant=minbase \
        --include=systemd,systemd-sysv,dbus,openssh-server,iproute2,ca-certificates "$release" "$1" "$mirror" >/dev/null
}

install_sd_jwt() {
    say "installing into $1, with npm: tests/bench/sd-jwt/package.json"
    cp -r tests/bench/sd-jwt "$1" &&
        (cd "$1" && npm ci --ignore-scripts --silent --no-audit --no-fund && npm run --silent build)
}

case "${1:?a kind of tools; see the top of this file}" in
    lint)
        once "$tools/lint" from_pypi ruff==0.17.8 mypy==2.5.0
        once "$tools/workflows" from_conda actionlint=1.7 shellcheck=0.11 gmp
        once "$tools/biome" from_conda biome=2.4
        ;;
    nextest)
        cargo nextest show-config version >/dev/null 2>&1 || once "$tools/nextest" install_nextest
        ;;
    faults)
        from_apt strace:strace ip:iproute2 nft:nftables mkfs.ext4:e2fsprogs unshare:util-linux mount:mount curl:curl \
            openssl:openssl script:bsdutils '/usr/lib/*/faketime/libfaketime.so.1:faketime' \
            '/usr/lib/*/libnss_wrapper.so:libnss-wrapper'
        ;;
    system)
        from_apt systemd-analyze:systemd buildah:buildah softhsm2-util:softhsm2 pkcs11-tool:opensc npm:npm chromium:chromium \
            unzip:unzip go:golang-go /usr/bin/python3:python3 \
            /usr/share/gocode/src/golang.org/x/mod:golang-golang-x-mod-dev
        once "$tools/debian" unpack prometheus prometheus-alertmanager nginx
        once "$tools/firewall" unpack_with_dependencies libnginx-mod-http-modsecurity libnginx-mod-http-ndk modsecurity-crs nginx
        once "$tools/postgres" unpack_postgres
        once "$tools/conda" install_servers
        once "$interop" install_clients
        once "$tools/wsgi" from_pypi 'django==5.2.*' 'flask==3.1.*' 'gevent==26.*' 'gunicorn==27.*' packaging
        ;;
    deploy)
        from_apt buildah:buildah runc:runc catatonit:catatonit iptables:iptables ip:iproute2 pgrep:procps curl:curl \
            openssl:openssl ssh:openssh-client python3:python3 systemd-nspawn:systemd-container debootstrap:debootstrap
        once "$tools/conda" install_servers
        once "$tools/containerd" unpack containerd containernetworking-plugins
        once "$tools/kubernetes" from_conda kubernetes-server=1.34 kubernetes-node=1.34 etcd=3.4 coredns=1.8
        once "$tools/machine" install_machine
        ;;
    deny)
        once "$tools/deny" from_conda cargo-deny=0.19
        ;;
    platforms)
        from_apt java:default-jre-headless /usr/share/java/jna.jar:libjna-java
        # The newest version with the standard library for both phones.
        once "$tools/phones" from_conda rust=1.93.1 "rust-std-$(rustc --print host-tuple)=1.93.1" \
            rust-std-aarch64-{linux-android,apple-ios}=1.93.1
        once "$tools/buckets" unpack_with_dependencies radosgw ceph-mon ceph-osd python3-swift memcached
        ;;
    python)
        once "$tools/python" from_pypi 'auditwheel>=6.4' patchelf wheel mypy==2.5.0 cryptography==50.0.2
        ;;
    docs)
        from_apt python3:python3
        once "$tools/mdbook" from_conda mdbook=0.5 mdbook-mermaid=0.17
        ;;
    web)
        from_apt npm:npm
        ;;
    release)
        from_apt buildah:buildah npm:npm
        once "$tools/conda" install_servers
        ;;
    bench)
        from_apt softhsm2-util:softhsm2 npm:npm
        once "$tools/etcd" unpack etcd-server
        once "$tools/vault" from_conda vault=2.0
        for file in tests/bench/sd-jwt/*; do
            cmp -s "$file" "$tools/sd-jwt/${file##*/}" || rm -f "$tools/sd-jwt/complete"
        done
        once "$tools/sd-jwt" install_sd_jwt
        ;;
    *) fail "$1 is no kind of tools; see the top of $0" ;;
esac
