#!/usr/bin/env bash
# Takes releases from the git history, to check the promises of docs/upgrades.md.
#
#   scripts/released.sh build VERSION     builds that release's gms, and prints its path
#   scripts/released.sh optimised VERSION the same with an optimised detector and transports, from 0.1.7 on
#   scripts/released.sh api [VERSION…]    fails if a library crate breaks the API of a release; needs cargo-semver-checks
#   scripts/released.sh describe          only compiles what that check needs of the releases
#   scripts/released.sh python            the same for the Python package; needs griffe
#   scripts/released.sh go                the same for the Go module; needs Go
#   scripts/released.sh java              the same for the Java library; needs a JDK, and Gson in /usr/share/java
#   scripts/released.sh clients GMS [FLAG…]
#                                         runs each release's examples and conformance suite on today's clients and the
#                                         program GMS; needs Go and Java too. The flags are those of that suite.
#                                         RELEASE=VERSION limits it to that release.
#
# A release never changes, so what is made from it stays in ${XDG_CACHE_HOME:-~/.cache}/gms-ci.

set -euo pipefail
caller=$PWD
cd "$(dirname "${BASH_SOURCE[0]}")/.."

. scripts/released/list.sh
# Of 0.1.0, only records remain to be checked.
unset 'commits[0.1.0]'
mapfile -t versions < <(versions_since 0.1.1)
libraries=(gms-core gms-net gms-udp gms-quic gms-sentinel gms-sim gms-conformance gms-api gms-http)
# `planted`, `fuzzing` and the `testing` of gms-api serve this project's own tests and promise nothing.
features=gms-core/runtime,gms-core/metrics,gms-core/testing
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
    echo "usage: $0 build VERSION | optimised VERSION | api [VERSION…] | describe | python | go | java | clients GMS [FLAG…]" >&2
    echo "The versions are ${versions[*]}." >&2
    exit 2
}

# need_commit VERSION
need_commit() {
    git cat-file -e "${commits[$1]}^{commit}" ||
        { echo "the history lacks ${commits[$1]}: run git fetch --unshallow" >&2; exit 1; }
}

# in_release VERSION COMMAND…: runs the command in the source of that release.
in_release() (
    need_commit "$1"
    rm -rf "$source"
    mkdir -p "$source"
    # Fresh file times keep cargo from taking another release's build for this one's.
    git archive "${commits[$1]}" | tar -x --touch -C "$source"
    cd "$source"
    # Both workspaces share their compiled dependencies. Cargo would also mix up their own crates, which may have the
    # same names, versions and relative paths. A wrapper is part of the hash in their file names, and `env` changes
    # nothing else.
    RUSTC_WORKSPACE_WRAPPER=$(command -v env) "${@:2}"
)

# once PATH COMMAND…: unless PATH exists, has the command make it. The command gets a temporary path as its last argument.
once() {
    [ ! -e "$1" ] || return 0
    mkdir -p "${1%/*}"
    # All releases are unpacked in one place, and one caller may ask for what another is still making.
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
    # Dependencies are reused only under an equal profile, and no flag can unset a release's settings.
    sed -i -E '/^\[profile\.dev\]/,/^\[/{/^(codegen-units|lto) =/d}' Cargo.toml
    # With an example, the dependencies get the same features as under `cargo test --workspace`, and are reused.
    CARGO_BUILD_BUILD_DIR=$target cargo build --locked --workspace --bin gms --example fenced_store \
        --config=profile.dev.{debug=false,incremental=false} \
        --config 'profile.dev.package."*".debug-assertions=false' \
        --config profile.dev.package.gms-core.opt-level=0 --config profile.dev.package.gms-sim.opt-level=0
    cp "$CARGO_TARGET_DIR/debug/gms" "$1"
}

# build_optimised FILE: the profile of the benchmarks compiles much sooner than that of a release.
build_optimised() {
    cargo build --locked -p gms-cli --profile measure --config profile.measure.package.gms-sim.opt-level=0
    cp "$CARGO_TARGET_DIR/measure/gms" "$1"
}

# describe FOLDER: writes the API of each library as JSON. cargo-semver-checks would compile the dependencies once for
# every crate and version.
describe() {
    local crate packages=()
    for crate in "${libraries[@]}"; do
        # 0.1.1 lacks gms-api and gms-http.
        [ ! -d "$crate" ] || packages+=("--package=$crate")
    done
    RUSTC_BOOTSTRAP=1 \
        RUSTDOCFLAGS="-Z unstable-options --output-format json --document-private-items --document-hidden-items --cap-lints allow --cfg gms_old_paths" \
        cargo doc --locked --no-deps --lib --features "$features" "${packages[@]}"
    mkdir -p "$1"
    mv "$CARGO_TARGET_DIR"/doc/gms_*.json "$1"
}

# describe_release VERSION: sets $old to a folder with that release's API.
describe_release() {
    # The format of the JSON changes with the compiler.
    old=$cache/gms-$1/api-$({ rustc --version; declare -f describe; echo "${libraries[*]} $features"; } | cksum | cut -d' ' -f1)
    once "$old" in_release "$1" describe
}

# each_with FOLDER COMMAND…: runs the command for each release that has this folder of clients/. Its last argument is
# the version, and that release's clients/ is in $scratch/VERSION. Fails at the end if one of them has.
each_with() {
    local version status code=0 count=0
    for version in "${versions[@]}"; do
        need_commit "$version"
        git cat-file -e "${commits[$version]}:clients/$1" 2>/dev/null || continue
        echo "== clients/$1 against $version"
        mkdir "$scratch/$version"
        git archive "${commits[$version]}:clients" | tar -x -C "$scratch/$version"
        # In a condition, bash would ignore -e inside the command.
        set +e
        (set -e; "${@:2}" "$version")
        status=$?
        set -e
        code=$((code || status)) count=$((count + 1))
    done
    [ "$count" -gt 0 ] || { echo "no release has clients/$1" >&2; exit 1; }
    return "$code"
}

# same_facts COMMAND CLIENT VERSION: the command prints what a client offers, one fact a line. The list may only grow.
same_facts() {
    "$1" "$scratch/$3/$2" | sort -u >"$scratch/old"
    "$1" "$root/clients/$2" | sort -u >"$scratch/new"
    [ -s "$scratch/old" ] || { echo "found no interface in $3" >&2; return 1; }
    comm -23 "$scratch/old" "$scratch/new" >"$scratch/lost"
    [ ! -s "$scratch/lost" ] || { sed 's/^/lost or changed: /' "$scratch/lost"; return 1; }
    echo "$(wc -l <"$scratch/old") facts remain"
}

# go_facts MODULE
go_facts() { "$scratch/facts" "$1"; }

# java_classes LIBRARY: compiles it, and prints the folder of its classes.
java_classes() {
    local classes
    classes=$(mktemp -d -p "$scratch")
    find "$1/src/main/java" -name '*.java' -exec "${javac[@]}" -nowarn -cp "$gson" -d "$classes" {} + >&2 || return
    echo "$classes"
}

# java_facts LIBRARY
java_facts() {
    local classes
    classes=$(java_classes "$1")
    java "${jvm[@]}" -cp "$scratch/facts:$classes:$gson" Facts "$classes"
}

# python_api VERSION
python_api() { griffe check gms_client --search clients/python/src --against "${commits[$1]}"; }

# example LANGUAGE: prints the example in that client's README.
example() { sed -n "/^\`\`\`$1\$/,/^\`\`\`\$/{/^\`\`\`/!p}" "$1/README.md"; }

# old_programs FLAG… VERSION: the release's examples and adapters use only the public interface. Its unit tests don't.
old_programs() {
    local old new
    cd "$scratch/${!#}"
    export PYTHONPATH=$root/clients/python/src
    example python >main.py

    mkdir -p programs/{example,adapter}
    example go >programs/example/main.go
    cp go/internal/adapter/*.go programs/adapter
    (
        cd programs
        go mod init programs
        go mod edit -require "gms.invalid/gms@v${!#}" -replace "gms.invalid/gms=$root/clients/go"
        go build -o bin/ ./...
    )

    # What was compiled against the release must run with today's classes.
    old=$(java_classes java)
    new=$(java_classes "$root/clients/java")
    example java >Example.java
    "${javac[@]}" -XDstringConcat=inline -cp "$old:$gson" -d programs Example.java conformance/adapters/Adapter.java
    local java=(java "${jvm[@]}" -cp "$PWD/programs:$new:$gson")

    local each examples=("python=python3 -u ${PWD@Q}/main.py" "go=${PWD@Q}/programs/bin/example" "java=${java[*]@Q} Example")
    # 0.1.3 has a script that tries an example. In later releases, that is a case of the suite.
    if [ -e conformance/example.py ]; then
        for each in "${examples[@]}"; do eval "python3 conformance/example.py ${each#*=}"; done
        examples=()
    fi

    # 0.1.4 refused a lock that only seemed nested, which broke programs of 0.1.3. This case demands that fault.
    if [ "${!#}" = 0.1.4 ]; then
        sed -i 's/^def test_a_nested_lock_fails_instead_of_waiting/def withdrawn/' conformance/cases/stopping.py
        echo "skipped the case of 0.1.4 that demands an error for a nested lock"
    fi
    python3 conformance/run.py "${@:1:$#-1}" python "go=${PWD@Q}/programs/bin/adapter" "java=${java[*]@Q} Adapter" \
        "${examples[@]/#/--example=}"
}

case ${1:-} in
    build)
        [[ -v commits[${2:-none}] ]] || usage
        once "$cache/gms-$2/gms" in_release "$2" build
        echo "$cache/gms-$2/gms"
        ;;
    optimised)
        [[ -v commits[${2:-none}] ]] || usage
        once "$cache/gms-$2-optimised/gms" in_release "$2" build_optimised
        echo "$cache/gms-$2-optimised/gms"
        ;;
    describe) for version in "${versions[@]}"; do describe_release "$version"; done ;;
    api)
        for version in "${@:2}"; do
            [[ -v commits[${version:-none}] ]] || usage
        done
        [ $# -eq 1 ] || versions=("${@:2}")
        new=$CARGO_TARGET_DIR/new
        rm -rf "$new"
        describe "$new"
        code=0
        for version in "${versions[@]}"; do
            describe_release "$version"
            for file in "$old"/*.json; do
                echo "== $(basename "$file" .json) against $version"
                # Whatever the version numbers allow, only additions may pass.
                cargo semver-checks --release-type minor --baseline-rustdoc "$file" --current-rustdoc "$new/${file##*/}" ||
                    code=1
            done
        done
        exit "$code"
        ;;
    python) each_with python python_api ;;
    go)
        go build -o "$scratch/facts" scripts/released/facts.go
        each_with go same_facts go_facts go
        ;;
    java)
        "${javac[@]}" -Xlint:all -Werror -d "$scratch/facts" scripts/released/Facts.java
        each_with java same_facts java_facts java
        ;;
    clients)
        [ $# -ge 2 ] || usage
        if [ -n "${RELEASE:-}" ]; then
            [[ -v commits[$RELEASE] ]] || usage
            versions=("$RELEASE")
        fi
        GMS_TEST_PROGRAM=$(cd "$caller" && realpath -e "$2")
        export GMS_TEST_PROGRAM
        # From 0.1.11 on, a suite looks for the list of releases beside its clients/.
        ln -s "$root/gms-cli" "$scratch"
        each_with conformance old_programs "${@:3}"
        ;;
    *) usage ;;
esac
