#!/usr/bin/env bash
# Compiles for other systems on Linux. Nothing runs there.
#
#   cross.sh TOOLS install   installs Zig as the linker into the folder TOOLS, and Rust's libraries for both systems
#   cross.sh TOOLS macos     links gms for Apple silicon, and builds the libraries that the examples need
#   cross.sh TOOLS windows   checks that a build for Windows stops with one error, which points to WSL

set -euo pipefail
tools=$(realpath -m "${1:?name a folder for the tools}")
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
export PATH=$tools/rust/bin:$tools/zig/bin:$PATH CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-target}/cross
macos=aarch64-apple-darwin windows=x86_64-pc-windows-msvc
# The Rust from conda-forge is older than the workspace asks for. Raise its version below when the code needs more.
flags=(--locked --ignore-rust-version)
[ ! -x "$tools/rust/bin/rustc" ] || export RUSTC_WORKSPACE_WRAPPER=$PWD/scripts/portable/older-rustc.sh

has_library() { [ -d "$(rustc --print target-libdir --target "$1")" ]; }

case ${2:-} in
    install)
        [ -x "$tools/zig/bin/pip" ] || python3 -m venv "$tools/zig"
        "$tools/zig/bin/pip" install --quiet cargo-zigbuild==0.25.1 ziglang==0.17.1
        if has_library $macos && has_library $windows; then exit; fi
        # micromamba leaves the user's toolchain alone.
        command -v micromamba >/dev/null || exec rustup target add $macos $windows
        micromamba create --quiet --yes --prefix "$tools/rust" --channel conda-forge --no-deps \
            {rust,rust-std-{"$(rustc --print host-tuple)",$macos,$windows}}=1.96.0
        ;;
    macos) cargo-zigbuild build "${flags[@]}" --profile quick --target $macos -p gms-cli -p gms-conformance -p gms-lab ;;
    windows)
        said=$(cargo check "${flags[@]}" --target $windows -p gms-text 2>&1) || true
        echo "$said"
        [[ $said == *'error: GMS does not run on Windows'*WSL*'due to 1 previous error'* ]]
        ;;
    *) echo "usage: $0 TOOLS install|macos|windows" >&2 && exit 2 ;;
esac
