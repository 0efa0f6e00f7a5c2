#!/usr/bin/env bash
# Compares random schedules with cronsim, around the clock changes of every time zone.
#
# Usage: scripts/cronsim.sh TOOLS GMS [SEED]    TOOLS is a folder for a Python environment, and GMS the program.

set -euo pipefail
tools=$1 script=$(dirname "${BASH_SOURCE[0]}")/cronsim_compare.py

[ -x "$tools/bin/pip" ] || python3 -m venv "$tools"
"$tools/bin/pip" install --quiet ruff==0.17.8 cronsim==2.9
"$tools/bin/ruff" check --no-cache "$script"
"$tools/bin/ruff" format --no-cache --check "$script"
"$tools/bin/python" -B "$script" "${@:2}"
