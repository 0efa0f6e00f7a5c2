#!/usr/bin/env bash
# Takes the last release from the git history, to check the promises of docs/upgrades.md.
#
#   scripts/released.sh source   unpacks it; fails if the history lacks it
#   scripts/released.sh build    builds it as target/released/debug/gms
#   scripts/released.sh api      fails if a library crate breaks its API; needs cargo-semver-checks

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

release=${GMS_RELEASE:-54883478c6b0ddcb39c3373fb27dfdf46f886ef7}
libraries=(gms-core gms-net gms-udp gms-quic gms-sentinel gms-sim gms-conformance)
# `planted` and `fuzzing` serve this project's own tests and promise nothing.
features=gms-core/runtime,gms-core/metrics,gms-core/testing
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
source=$target/released/source
export CARGO_TARGET_DIR=$target/released

unpack() {
    git cat-file -e "$release^{commit}" || { echo "the history lacks $release: run git fetch --unshallow" >&2; exit 1; }
    rm -rf "$source"
    mkdir -p "$source"
    # Fresh file times keep cargo from taking another release's build for this one's.
    git archive "$release" | tar -x --touch -C "$source"
}

# Both workspaces share their compiled dependencies. Cargo would also mix up their own crates, which have the same
# names, versions and relative paths. A wrapper is part of the hash in their file names, and `env` changes nothing else.
in_release() (
    cd "$source"
    RUSTC_WORKSPACE_WRAPPER=$(command -v env) "$@"
)

# describe FOLDER: writes the API of each library as JSON. cargo-semver-checks would compile the dependencies once for
# every crate and version.
describe() {
    RUSTC_BOOTSTRAP=1 \
        RUSTDOCFLAGS="-Z unstable-options --output-format json --document-private-items --document-hidden-items --cap-lints allow" \
        cargo doc --locked --no-deps --lib --features "$features" "${libraries[@]/#/--package=}"
    mkdir -p "$1"
    mv "$CARGO_TARGET_DIR"/doc/gms_*.json "$1"
}

case ${1:-} in
    source) unpack ;;
    build)
        unpack
        # With an example, the dependencies get the same features as under `cargo test --workspace`, and are reused.
        CARGO_BUILD_BUILD_DIR=$target in_release cargo build --locked --workspace --bin gms --example fenced_store \
            --config profile.dev.package.gms-core.opt-level=0 --config profile.dev.package.gms-sim.opt-level=0
        ;;
    api)
        unpack
        in_release describe "$CARGO_TARGET_DIR/old"
        describe "$CARGO_TARGET_DIR/new"
        code=0
        for crate in "${libraries[@]//-/_}"; do
            echo "== $crate"
            # Whatever the version numbers allow, only additions may pass.
            cargo semver-checks --release-type minor --baseline-rustdoc "$CARGO_TARGET_DIR/old/$crate.json" \
                --current-rustdoc "$CARGO_TARGET_DIR/new/$crate.json" || code=1
        done
        exit "$code"
        ;;
    *)
        echo "usage: $0 source|build|api" >&2
        exit 2
        ;;
esac
