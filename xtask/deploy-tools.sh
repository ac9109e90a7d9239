# shellcheck shell=bash
# The programs with which tests/tests/operations checks deploy/. setup.sh reads this file; all go below $tools.

# Unpacks Debian packages. Installed, they would start servers, and cloud-init would run at the next boot.
unpack_packages() (
    mkdir -p "$tools/debian" && cd "$tools/debian" || return 1
    say "fetching Debian's packages $* into $tools"
    apt-get download -qq "$@" >/dev/null 2>&1 || { as_root apt-get update -qq && apt-get download -qq "$@"; } >&2 || return 1
    for package in *.deb; do dpkg-deb -x "$package" . && rm "$package" || return 1; done
    touch complete
)

# Debian has none of these.
install_from_conda() {
    say "installing Kubernetes, Helm, Compose, MinIO and OpenSearch from conda-forge into $tools"
    rm -rf "$tools/conda"
    micromamba create -q -y -p "$tools/conda" -c conda-forge --no-deps kubernetes-server=1.34 kubernetes-client=1.34 \
        kubernetes-helm=4.2 docker-compose=5.5 minio-server=2025.01 opensearch=2.19 >&2 && touch "$tools/conda/complete"
}

install_deploy_tools() {
    [ -e "$tools/debian/complete" ] || unpack_packages prometheus prometheus-alertmanager etcd-server cloud-init ||
        say "Prometheus, Alertmanager, etcd and cloud-init are missing, and tests need them"
    if ! command -v micromamba >/dev/null; then
        say "micromamba is missing, so the tests with Kubernetes, Compose, MinIO and OpenSearch are skipped"
    elif [ ! -e "$tools/conda/complete" ]; then
        install_from_conda || say "the programs from conda-forge could not be installed, and tests need them"
    fi
}
