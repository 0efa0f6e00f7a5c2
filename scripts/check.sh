#!/usr/bin/env bash
# The quick check before a commit: format, lints, documents and unit tests. .ci/run is the whole gate.
#
# Usage: scripts/check.sh [PATTERN…]    With patterns, it runs the tests of every kind whose names match instead.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

cargo fmt --all --check
cargo clippy --workspace --all-targets --locked -- -D warnings
# With `-p`, cargo would choose other features, and compile the dependencies once more.
if [ $# -gt 0 ]; then
    cargo test --workspace --tests --locked --quiet -- "$@"
else
    cargo test --workspace --lib --test tidy --locked --quiet -- --skip membership::models
fi
