#!/usr/bin/env bash
# Takes the newest release from the git history, to check the promises of docs/upgrades.md.
#
#   scripts/released.sh build         builds its gms, and prints the path
#   scripts/released.sh optimised     the same with an optimised detector and transports
#   scripts/released.sh rust [FLAG…]  compiles the Rust programs of its manual against today's crates, and runs their
#                                     tests. The flags are those of `cargo test`.
#   scripts/released.sh clients GMS [FLAG…]
#                                     runs its examples and conformance suite on today's clients and the program GMS;
#                                     needs Go, Java and Node.js too. The flags are those of that suite. Some of
#                                     its cases need GMS_RELEASED, the path that `build` prints.
#
# A release never changes, so its programs stay in ${XDG_CACHE_HOME:-~/.cache}/gms-ci.

set -euo pipefail
caller=$PWD
cd "$(dirname "${BASH_SOURCE[0]}")/.."

. scripts/released/list.sh
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
cache=${XDG_CACHE_HOME:-$HOME/.cache}/gms-ci
source=$target/released/source
export CARGO_TARGET_DIR=$target/released
export GOPROXY=off GOTOOLCHAIN=local GOFLAGS=-buildvcs=false PYTHONDONTWRITEBYTECODE=1
root=$PWD
gson=/usr/share/java/gson.jar
# No JVM here runs for long, and these flags make a start cheaper.
jvm=(-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData)
javac=(javac "${jvm[@]/#/-J}" -encoding UTF-8)
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

usage() {
    echo "usage: $0 build | optimised | rust [FLAG…] | clients GMS [FLAG…]" >&2
    exit 2
}

# unpack FOLDER: replaces the folder with the source of the release.
unpack() {
    git cat-file -e "$release_commit^{commit}" ||
        { echo "the history lacks $release_commit: run git fetch --unshallow" >&2; exit 1; }
    rm -rf "$1"
    mkdir -p "$1"
    # Fresh file times keep cargo from taking another release's build for this one's.
    git archive "$release_commit" | tar -x --touch -C "$1"
}

# in_release COMMAND…: runs the command in the source of the release.
in_release() (
    unpack "$source"
    cd "$source"
    # Both workspaces share their compiled dependencies. Cargo would also mix up their own crates, which may have the
    # same names, versions and relative paths. A wrapper is part of the hash in their file names, and `env` changes
    # nothing else.
    RUSTC_WORKSPACE_WRAPPER=$(command -v env) "$@"
)

# once PATH COMMAND…: unless PATH exists, has the command make it. The command gets a temporary path as its last argument.
once() {
    [ ! -e "$1" ] || return 0
    mkdir -p "${1%/*}"
    # The release is unpacked in one place, and one caller may ask for what another is still making.
    (
        flock 9
        [ ! -e "$1" ] || exit 0
        rm -rf "$1.new"
        "${@:2}" "$1.new"
        mv "$1.new" "$1"
    ) 9>"$cache/released.lock"
}

# build FILE
build() {
    # With an example, the dependencies get the same features as under `cargo test --workspace`, and are reused.
    CARGO_BUILD_BUILD_DIR=$target cargo build --locked --workspace --bin gms --example fenced_store \
        --config profile.dev.incremental=false
    cp "$CARGO_TARGET_DIR/debug/gms" "$1"
}

# build_optimised FILE: the profile of the benchmarks compiles much sooner than that of a release.
build_optimised() {
    cargo build --locked -p gms-cli --profile measure --config profile.measure.package.gms-sim.opt-level=0
    cp "$CARGO_TARGET_DIR/measure/gms" "$1"
}

# rust_programs FLAG…: makes one package of the release's code blocks, its examples and their tests, and tests it.
rust_programs() {
    local package=$CARGO_TARGET_DIR/manual page example
    rm -rf "$package"
    unpack "$package/release"
    cd "$package"
    ln -s "$root" today
    cp "$root/scripts/released/rust.toml" Cargo.toml
    cp "$root/Cargo.lock" .
    mkdir src tests

    # Rustdoc compiles the code blocks of each page, and runs those that have a `main`, unless they say `no_run`.
    for page in release/README.md release/docs/{guide,reference}/*.md; do
        grep -q '^ *```rust' "$page" || continue
        printf '#[doc = include_str!("../%s")]\npub mod %s {}\n' "$page" "$(tr -c 'a-z\n' _ <<<"${page,,}")"
    done >src/lib.rs
    # This block is a test of its own, which rustdoc would not even compile.
    code_block rust release/docs/guide/test-your-app.md >tests/test_your_app.rs

    # The others are tools for the developers of GMS: `seal`, and those of the simulator and the sentinel.
    rm release/gms-udp/examples/seal.rs
    for example in release/{gms-{core,quic,udp},crates/gms-{conformance,http}}/examples/{*.rs,*/main.rs}; do
        [ -e "$example" ] || continue
        printf '[[example]]\nname = "%s"\npath = "%s"\n' "$(basename "${example%/main.rs}" .rs)" "$example"
    done >>Cargo.toml
    # The release's own tests run them as processes. Those of `tcp` also call `gms_conformance::suite!`.
    printf '#[path = "../release/%s"]\nmod %s;\n' >tests/examples.rs \
        crates/gms-conformance/tests/support/processes.rs processes \
        gms-udp/tests/udp/examples.rs udp \
        gms-quic/tests/quic/example.rs quic \
        crates/gms-conformance/tests/suite/tcp.rs tcp

    cargo test --offline "$@"
}

# java_classes LIBRARY: compiles it, and prints the folder of its classes.
java_classes() {
    local classes
    classes=$(mktemp -d -p "$scratch")
    find "$1/src/main/java" -name '*.java' -exec "${javac[@]}" -nowarn -cp "$gson" -d "$classes" {} + >&2 || return
    echo "$classes"
}

# code_block LANGUAGE PAGE: prints the example on that page.
code_block() { sed -n "/^\`\`\`$1\$/,/^\`\`\`\$/{/^\`\`\`/!p}" "$2"; }

# client_programs FLAG…: the release's examples and adapters use only the public interface. Its unit tests don't.
client_programs() {
    local old new
    unpack "$scratch/release"
    cd "$scratch/release/clients"

    export PYTHONPATH=$root/clients/python/src
    code_block python python/README.md >main.py

    cp "$root/clients/node/leader.mjs" node
    code_block js ../docs/guide/languages.md >node/main.mjs

    mkdir -p programs/{example,adapter}
    code_block go go/README.md >programs/example/main.go
    cp go/internal/adapter/*.go programs/adapter
    (
        cd programs
        go mod init programs
        go mod edit -require "gms.invalid/gms@v$release" -replace "gms.invalid/gms=$root/clients/go"
        go build -o bin/ ./...
    )

    # What was compiled against the release must run with today's classes.
    old=$(java_classes java)
    new=$(java_classes "$root/clients/java")
    code_block java java/README.md >Example.java
    "${javac[@]}" -XDstringConcat=inline -cp "$old:$gson" -d programs Example.java conformance/adapters/Adapter.java
    local java=(java "${jvm[@]}" -cp "$PWD/programs:$new:$gson")

    python3 conformance/run.py "$@" python node "go=${PWD@Q}/programs/bin/adapter" "java=${java[*]@Q} Adapter" \
        "--example=python=python3 -u ${PWD@Q}/main.py" "--example=node=node ${PWD@Q}/node/main.mjs" \
        "--example=go=${PWD@Q}/programs/bin/example" "--example=java=${java[*]@Q} Example"
}

case ${1:-} in
    build)
        [ $# -eq 1 ] || usage
        once "$cache/gms-$release/gms" in_release build
        echo "$cache/gms-$release/gms"
        ;;
    optimised)
        [ $# -eq 1 ] || usage
        once "$cache/gms-$release-optimised/gms" in_release build_optimised
        echo "$cache/gms-$release-optimised/gms"
        ;;
    rust) rust_programs "${@:2}" ;;
    clients)
        [ $# -ge 2 ] || usage
        GMS_TEST_PROGRAM=$(cd "$caller" && realpath -e "$2")
        export GMS_TEST_PROGRAM
        client_programs "${@:3}"
        ;;
    *) usage ;;
esac
