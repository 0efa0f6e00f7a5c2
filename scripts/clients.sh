#!/usr/bin/env bash
# Checks the Python package as users get it: builds the wheel, installs it outside the checkout, and tests it there.
# The tests also run the Node example and the HAProxy recipe.
#
# Usage: scripts/clients.sh TOOLS GMS    TOOLS is a folder that keeps ruff and mypy, and GMS is the program.
# GMS_TEST_REQUIRE lists what must not be skipped, of gunicorn, node, haproxy, namespaces and pidfd.

set -euo pipefail
tools=$(realpath -m "$1")
GMS_TEST_PROGRAM=$(realpath "$2")
cd "$(dirname "${BASH_SOURCE[0]}")/.."
package=$PWD/clients/python
export GMS_TEST_PROGRAM PYTHONDONTWRITEBYTECODE=1 PIP_DISABLE_PIP_VERSION_CHECK=1 RUFF_NO_CACHE=true
unset PYTHONPATH

[ -x "$tools/bin/pip" ] || python3 -m venv "$tools"
"$tools/bin/pip" install --quiet ruff==0.17.8 mypy==2.5.0
"$tools/bin/ruff" check clients gms-bench
"$tools/bin/ruff" format --check "$package/src" "$package/tests"
"$tools/bin/mypy" --strict --cache-dir "$tools/cache" "$package/src"

outside=$(mktemp -d)
trap 'rm -rf "$outside"' EXIT
cd "$outside"
python3 -m venv venv
venv/bin/pip wheel --quiet --no-deps "$package"
venv/bin/pip install --quiet gms_client-*.whl gunicorn==27.0.1
# This fails if the wheel does not offer its types.
"$tools/bin/mypy" --strict --cache-dir "$tools/cache" --python-executable venv/bin/python -c 'import gms_client'
venv/bin/python "$package/tests/run.py"
