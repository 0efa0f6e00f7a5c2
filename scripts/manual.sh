#!/usr/bin/env bash
# Builds the manual's site, checks its links, and lints the scripts that do so. It needs mdBook 0.5.
#
# Usage: scripts/manual.sh TOOLS    TOOLS is a folder for a Python environment.

set -euo pipefail
tools=$(realpath -m "${1:?name a folder for a Python environment}")
cd "$(dirname "${BASH_SOURCE[0]}")/.."
site=${CARGO_TARGET_DIR:-target}/manual

[ -x "$tools/bin/pip" ] || python3 -m venv "$tools"
"$tools/bin/pip" install --quiet ruff==0.17.8 mypy==2.5.0
"$tools/bin/ruff" check --no-cache scripts/manual
"$tools/bin/ruff" format --no-cache --check scripts/manual
"$tools/bin/mypy" --strict --cache-dir "$tools/cache" scripts/manual
mdbook build --dest-dir "$site"
"$tools/bin/python" scripts/manual/check_links.py "$site"
