#!/usr/bin/env bash
# Packs the wheel: wheel.sh OUT, after build.sh has generated the module in OUT/holdfast.
#
# ctypes loads the library, so the wheel fits every Python 3. auditwheel names the oldest glibc that the library allows.
set -euo pipefail
out=$1
cd "$(dirname "$0")/../../.."
bash xtask/tools.sh python
PATH="${XDG_CACHE_HOME:-$HOME/.cache}/holdfast/tools/python/venv/bin:$PATH"
id=$(cargo pkgid --package holdfast-ffi)
version=${id##*[@#]}

mv "$out/holdfast/holdfast.py" "$out/holdfast/_native.py"
python "$out/generate.py" "$out/holdfast"
touch "$out/holdfast/py.typed"

info="$out/wheel/holdfast_client-$version.dist-info"
mkdir -p "$info/licenses"
trap 'rm -r "$out/wheel"' EXIT
rm -rf "$out/holdfast/__pycache__"
cp -r "$out/holdfast" "$out/wheel"
cp LICENSE "$info/licenses"
cat - client/bindings/python/README.md >"$info/METADATA" <<END
Metadata-Version: 2.4
Name: holdfast-client
Version: $version
Summary: End-to-end encrypted wallets on a Holdfast cluster
License-Expression: Apache-2.0
License-File: LICENSE
Requires-Python: >=3.10
Classifier: Framework :: AsyncIO
Classifier: Typing :: Typed
Description-Content-Type: text/markdown

END
printf 'Wheel-Version: 1.0\nGenerator: wheel.sh\nRoot-Is-Purelib: false\nTag: py3-none-linux_%s\n' "$(uname -m)" >"$info/WHEEL"
wheel pack --dest-dir "$out/wheel" "$out/wheel" >/dev/null
auditwheel repair --only-plat --wheel-dir "$out" "$out"/wheel/*.whl 2>"$out/auditwheel.log" ||
    { cat "$out/auditwheel.log" >&2; exit 1; }
