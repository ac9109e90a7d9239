#!/bin/sh
# Builds the image of one node from the program of `make release`, without a registry:
#
#     deploy/container/build.sh [IMAGE]
#
# Without IMAGE it is holdfast:latest, and holdfast:VERSION, which the chart asks for.
# HOLDFAST_PROGRAM names another program than target/dist/holdfast. SOURCE_DATE_EPOCH fixes the image's times.
# Needs buildah.
set -eu
# The image's user must be able to read the files.
umask 022
here=$(cd "$(dirname "$0")" && pwd)
program=${HOLDFAST_PROGRAM:-$here/../../target/dist/holdfast}
banner=$("$program" --version)
version=$(echo "$banner" | cut -d' ' -f2)
commit=$(echo "$banner" | sed -n 's/.*(commit \([^,)]*\).*/\1/p')

context=$(mktemp -d)
trap 'rm -rf "$context"' EXIT
mkdir -p "$context/root/usr/bin" "$context/root/etc/holdfast" "$context/data"
cp -L "$program" "$context/root/usr/bin/holdfast"
# Debug information triples the size.
! command -v strip > /dev/null || strip "$context/root/usr/bin/holdfast"
chmod 0755 "$context/root/usr/bin/holdfast"
# Each library, and the loader, at the path where the program looks for it.
ldd "$program" | awk '{ for (i = 1; i <= NF; i++) if (substr($i, 1, 1) == "/") print $i }' |
    while read -r library; do
        mkdir -p "$context/root$(dirname "$library")"
        cp -L "$library" "$context/root$library"
    done
# The public authorities. Further files in this directory add private ones.
authorities=/etc/ssl/certs/ca-certificates.crt
[ -s $authorities ] || { echo "$authorities is missing; install the package ca-certificates" >&2; exit 1; }
install -D -m 0644 $authorities "$context/root$authorities"
cp "$here/Containerfile" "$context/"
if [ $# -gt 0 ]; then set -- --tag "$1"; else set -- --tag holdfast --tag "holdfast:$version"; fi
buildah build "$@" --build-arg "VERSION=$version" --build-arg "COMMIT=$commit" \
    ${SOURCE_DATE_EPOCH:+--timestamp "$SOURCE_DATE_EPOCH"} "$context"
