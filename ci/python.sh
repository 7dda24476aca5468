#!/bin/sh
# Print the path of a Python that is as new as .python-version asks. If this machine has none, such
# as Debian 13 or a runner with Ubuntu 24.04, uv downloads one into the user's home.
#
# Usage: python.sh
# The variable PYTHON3 names an interpreter to try first. If that one is too old, it installs uv.
set -eu

source=$(cd "$(dirname "$0")/.." && pwd)
read -r release <"$source/.python-version"

for python in "${PYTHON3:-python3}" "python$release" python3; do
  if "$python" -c "
import ensurepip, sys
if sys.version_info < (${release%.*}, ${release#*.}):
    sys.exit(1)
print(sys.executable)" 2>/dev/null; then
    exit 0
  fi
done

tools=$(mktemp -d)
trap 'rm -rf "$tools"' EXIT
trap 'exit 130' INT TERM

# The project in the current folder may pin another version of uv.
export UV_NO_CONFIG=1

download() {
  sed -n '/^uv==/,/[^\\]$/p' "$source/requirements/development.txt" >"$tools/uv.txt" &&
    "${PYTHON3:-python3}" -m venv "$tools/venv" &&
    "$tools/venv/bin/pip" install --quiet --disable-pip-version-check --require-hashes -r "$tools/uv.txt" &&
    "$tools/venv/bin/uv" python install --system-certs --no-bin "$release"
}

echo "==> this machine has no Python $release, so uv provides one" >&2
if ! download >&2; then
  echo "error: downloading Python $release failed; the output is above" >&2
  echo "hint: install Python $release yourself, and name it in PYTHON3 if it is not on the PATH" >&2
  exit 1
fi
"$tools/venv/bin/uv" python find --no-project --system --managed-python "$release"
