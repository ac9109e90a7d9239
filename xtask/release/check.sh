#!/usr/bin/env bash
# Installs each file of a release outside the checkout, and uses it once. It needs buildah, helm, python3 and npm.
#
#   xtask/release/check.sh DIRECTORY
set -euo pipefail
dist=$(realpath "${1:?the directory of the release}")
cd "$(dirname "$0")/../.."
# shellcheck source=xtask/release/lib.sh
. xtask/release/lib.sh

work=$(mktemp -d)
dev_pid=
trap '[ -z "$dev_pid" ] || { kill "$dev_pid" && wait "$dev_pid"; } || true; rm -rf "$work"' EXIT
cp client/bindings/{python/example.py,typescript/example.mjs} "$work"
cd "$work"
# An operator's shell names a real cluster in these variables.
unset "${!HOLDFAST_@}"

say "checking SHA256SUMS"
diff <(sort "$dist/SHA256SUMS") <(cd "$dist" && sha256sum holdfast* | sort) || fail "SHA256SUMS differs from the files"

say "checking $archive"
tar -xzf "$dist/$archive" --strip-components 1
sha256sum --check --quiet SHA256SUMS
cmp target/dist/holdfast "$dist/holdfast"
expect "version of the program" "$(./holdfast --version | cut -d' ' -f2)" "$version"
./holdfast demo

say "checking $chart"
helm template holdfast "$dist/$chart" --values deploy/helm/examples/production.yaml >production.yaml
grep -q 'alert: ' production.yaml || fail "the chart lacks the files of deploy/monitoring"
expect "image of the chart" "$(helm template holdfast "$dist/$chart" | sed -n 's/^ *image: //p' | sort -u)" "holdfast:$version"

say "checking $image"
isolate_buildah "$work"
buildah pull --quiet "docker-archive:$dist/$image"
container=$(buildah from --pull-never "holdfast:$version")
label=$(buildah inspect --format '{{index .OCIv1.Config.Labels "org.opencontainers.image.version"}}' "$container")
expect "label of the image" "$label" "$version"
expect "program of the image" "$(buildah run "$container" -- /usr/bin/holdfast --version)" "$(./holdfast --version)"

exec 3< <(exec ./holdfast --json dev --nodes 1 --dir cluster)
dev_pid=$!
read -r -t 120 -u 3 cluster || fail "holdfast dev did not start"
endpoint=$(node -p 'JSON.parse(process.argv[1]).endpoints[0]' "$cluster")

# check_example LANGUAGE COMMAND...: the example joins a new wallet and writes a record, which the program must receive.
check_example() {
    ./holdfast wallet create --profile "$1" --no-passphrase --endpoints "$endpoint" --ca cluster/ca.pem |
        sed -n 's/^recovery code: //p' >recovery-code
    timeout 120 "${@:2}" "$endpoint" cluster/ca.pem <recovery-code
    ./holdfast wallet pull --profile "$1"
    expect "record of the example" "$(./holdfast wallet get --profile "$1" greeting)" "hello from $1"
}

say "checking the wheel"
python3 -m venv venv
venv/bin/pip install --quiet --no-index "$dist/holdfast_client-$version"-*.whl
check_example Python venv/bin/python -I example.py

say "checking $npm_package"
npm install --offline --no-audit --no-fund --prefix . "$dist/$npm_package"
expect "version of the npm package" "$(node -p 'require("./node_modules/holdfast/package.json").version')" "$version"
NODE_EXTRA_CA_CERTS=cluster/ca.pem check_example Node.js node example.mjs

say "all files of $version work"
