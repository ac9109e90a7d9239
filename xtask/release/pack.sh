#!/usr/bin/env bash
# Packs the files of a release, and lists them in SHA256SUMS. It compiles nothing, and needs buildah and helm.
#
#   xtask/release/pack.sh DIRECTORY PACKAGES
#
# DIRECTORY has holdfast and holdfast.cdx.json, and gets the files. PACKAGES is the output of `make bindings`.
# All other contents come from the last commit.
set -euo pipefail
umask 022
out=$(realpath "${1:?the directory with the program}")
packages=$(realpath "${2:?the directory with the packages}")
cd "$(dirname "$0")/../.."
# shellcheck source=xtask/release/lib.sh
. xtask/release/lib.sh

refuse_mistakes "$out/holdfast" "$packages"/{python/holdfast/libholdfast_ffi.so,typescript/holdfast_wasm_bg.wasm}
expect "version of $out/holdfast" "$("$out/holdfast" --version | cut -d' ' -f2)" "$version"
rm -f "$out"/{holdfast-*.{tar,tar.gz,tgz},holdfast_*.whl,SHA256SUMS}
cp "$packages/python/holdfast_client-$version"-*.whl "$out/"
cp "$packages/typescript/holdfast-$version.tgz" "$out/$npm_package"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)
export SOURCE_DATE_EPOCH
top=${archive%.tar.gz}
git -c tar.umask=022 archive --prefix="$top/" HEAD LICENSE ':(glob)*.md' deploy docs | tar -x -C "$work"
cd "$work/$top"
install "$out/holdfast" .
install -m 644 "$out/holdfast.cdx.json" .
sha256sum holdfast holdfast.cdx.json >SHA256SUMS
# With this link, the manual's commands and the scripts in deploy/ work as in a checkout.
mkdir -p target/dist
ln -s ../../holdfast target/dist/
cd "$work"
tar -c --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 --numeric-owner "$top" | gzip -n >"$out/$archive"

isolate_buildah "$work"
HOLDFAST_PROGRAM=$out/holdfast "$top/deploy/container/build.sh"
buildah push --quiet "holdfast:$version" "docker-archive:image.tar:holdfast:$version"
mv image.tar "$out/$image"

helm package "$top/deploy/helm/holdfast"
cp "holdfast-$version.tgz" "$out/$chart"

cd "$out"
sha256sum holdfast* | tee SHA256SUMS
