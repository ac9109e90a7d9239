#!/usr/bin/env bash
# Checks that the tag, the version and the checkout agree. The tag is $TAG, or else each tag v* of the last commit.
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=xtask/release/lib.sh
. xtask/release/lib.sh

changes=$(git status --porcelain)
for tag in ${TAG:-$(git tag --points-at HEAD --list 'v*')}; do
    [ "$tag" = "v$version" ] || fail "the tag is $tag, but Cargo.toml has the version $version"
    [ -n "$(git tag --points-at HEAD --list "$tag")" ] || fail "the last commit lacks the tag $tag; check that tag out"
    [ -z "$changes" ] || fail "the checkout differs from $tag; see git status"
done
[ -z "$changes" ] || say "only the wheel and the npm package will contain the uncommitted changes"
