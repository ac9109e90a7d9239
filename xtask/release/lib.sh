# shellcheck shell=bash disable=SC2034
# The version, the names of a release's files, and shared steps. Read this file at the top of the checkout.

version=$(git show HEAD:Cargo.toml | sed -n '/^\[workspace.package\]/,/^\[/s/^version = "\(.*\)"/\1/p')
archive=holdfast-$version-linux-$(uname -m).tar.gz
# buildah 1.28 fails to load the compressed archive.
image=holdfast-image-$version-linux-$(uname -m).tar
# Helm and npm would both name their file holdfast-VERSION.tgz.
chart=holdfast-chart-$version.tgz
npm_package=holdfast-npm-$version.tgz

say() { printf 'release: %s\n' "$*" >&2; }
fail() { say "$*"; exit 1; }

# expect DESCRIPTION FOUND EXPECTED
expect() { [ "$2" = "$3" ] || fail "$1: expected '$3', found '$2'"; }

# refuse_mistakes FILE...
refuse_mistakes() {
    local file
    for file; do
        [ -r "$file" ] || fail "$file is missing; run make release"
        ! grep -qF HOLDFAST_MISTAKE "$file" || fail "$file contains planted mistakes; build it without them"
    done
}

# isolate_buildah DIRECTORY: keeps images apart from those of the machine, and needs no container runtime.
isolate_buildah() {
    export BUILDAH_ISOLATION=chroot CONTAINERS_STORAGE_CONF=$1/storage.conf
    printf '[storage]\ndriver = "vfs"\ngraphroot = "%s/images"\nrunroot = "%s/run"\n' "$1" "$1" >"$CONTAINERS_STORAGE_CONF"
}
