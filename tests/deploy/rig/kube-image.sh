#!/bin/bash
# kube-image.sh pause | holdfast PROGRAM TAG: builds an image, and loads it into all present and future machines.
# Holdfast's image gets the name that the manual uses. Nothing is pulled.
. "$(dirname "$0")/sandbox.sh"
go_inside "$@"
export STORAGE_DRIVER=vfs BUILDAH_ISOLATION=chroot
case $1 in
    pause)
        image=docker.io/library/pause:rig
        context=$(mktemp -d)
        cp -L "$(command -v catatonit)" "$context/pause"
        printf 'FROM scratch\nCOPY pause /\nUSER 65535\nENTRYPOINT ["/pause", "-P"]\n' > "$context/Containerfile"
        build=(buildah build --tag "$image" "$context") ;;
    holdfast)
        image=registry.example.org/holdfast:$3
        build=(env "HOLDFAST_PROGRAM=$2" "$rig/../../../deploy/container/build.sh" "$image") ;;
    *) fail "usage: $0 pause | holdfast PROGRAM TAG" ;;
esac
"${build[@]}" >> "$RIG_STATE/log/images.log" 2>&1 || fail "the build failed; see $RIG_STATE/log/images.log"
archive=$RIG_STATE/images/${image##*:}.tar
rm -f "$archive"
buildah push --quiet "$image" "docker-archive:$archive:$image"
buildah rmi "$image" > /dev/null
for dir in "$RIG_STATE"/machines/*; do
    if init_of "$dir" > /dev/null; then (sandbox_enter "$dir" ctr --namespace k8s.io images import "$archive" > /dev/null); fi
done
