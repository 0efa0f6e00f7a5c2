#!/usr/bin/env bash
# The checks that take too long for .ci/run. CI runs them once a week; run them before a release too, as root. Those
# against releases need the git history.
#
#   scripts/long.sh               every step
#   scripts/long.sh PATTERN…      the steps whose names match, such as `scripts/long.sh '^releases'`
#
# Each name begins with one of the PARTS, which GitHub runs as parallel jobs.

cd "$(dirname "${BASH_SOURCE[0]}")/.." || exit 1
. .ci/steps.sh
. .ci/packages.sh

PARTS="releases artifacts nemesis sweeps models fuzz peers builds"

# released VERSION: builds that release, and exports its path under the name that the tests know.
released() {
    step 40m "compile release $1" scripts/released.sh build "$1"
    export "$2=$(tail -n 1 "$log")"
}

releases() {
    if wanted "releases: upgrade and downgrade" || wanted "releases: clients" || wanted "releases: their programs"; then
        compile
        released 0.1.1 GMS_RELEASED_0_1_1
        released 0.1.2 GMS_RELEASED
        released 0.1.3 GMS_RELEASED_0_1_3
    fi
    test_step 15m "releases: upgrade and downgrade" gms-cli/processes -- with_release
    python_step 30m "releases: clients" \
        env GMS_TEST_REQUIRE=released GMS_TEST_MOVES=50 scripts/clients.sh "$(python_tools clients)" "$gms"
    python_step 20m "releases: their programs" scripts/released.sh clients "$gms"
    step 10m "releases: Go API" scripts/released.sh go
    step 10m "releases: Java API" scripts/released.sh java
    ! wanted "releases: Python API" || from_pypi griffe 2.4.1
    python_step 10m "releases: Python API" scripts/released.sh python
    ! wanted "releases: Rust API" || from_cargo semver-checks 0.51.0
    step 60m "releases: Rust API" scripts/released.sh api
}

# The files that users download, and every test of deploy/tests with their program.
artifacts() {
    wanted "artifacts: in containers" || return 0
    has_docker || { not_here "artifacts: in containers" "needs root and a Docker engine" && return; }
    released 0.1.3 GMS_RELEASED_0_1_3
    step 60m "compile the release files" scripts/release.sh "$tally/dist"
    python_step 60m "artifacts: in containers" env GMS_DOCKER=required "GMS_RELEASE=$tally/dist" \
        scripts/deploy.sh "$(python_tools deploy)" "$tally"/dist/gms-*-linux
}

# The gate plays only a few rounds against a crontab, and none with a release.
nemesis() {
    local run=("$target/debug/gms-bench" nemesis --durable-schedules 8 --member-timeout 3s --for 30m)
    wanted "nemesis: over udp" || wanted "nemesis: over quic" || wanted "nemesis: beside a release" || return 0
    is_root || { not_here "nemesis: all" "needs root" && return; }
    compile
    # The summary says what was never drawn, and what was not judged.
    play() { step 50m "nemesis: $1" "${run[@]}" "${@:2}" && sed -n '/^Seed /,$s/^/     /p' "$log"; }
    if wanted "nemesis: beside a release"; then
        released 0.1.3 GMS_RELEASED_0_1_3
        beside play "beside a release" --seed 3 --older-gms "$GMS_RELEASED_0_1_3"
    fi
    beside play "over udp" --seed 1
    beside play "over quic" --seed 2 --transport quic
    together
}

# Simulations have their own clock, so no load can change their result. Optimising them saves more than it costs.
sweeps() {
    local sweep=(env GMS_SWEEP=full "RUST_TEST_THREADS=$(nproc)" "CARGO_TARGET_DIR=$target/sweeps"
        cargo test -p gms-sim --test sim --profile sweeps --locked)
    step 180m "sweeps: simulations" "${sweep[@]}"
    step 180m "sweeps: planted faults" "${sweep[@]}" planted -- --ignored --nocapture
}

# One model at a time, because each keeps all its states in memory.
models() {
    step 240m "models: in full" env GMS_MODEL=full "CARGO_TARGET_DIR=$target/sweeps" \
        cargo test --locked -p gms-core --features planted --lib --config profile.dev.package.gms-core.opt-level=3 \
        membership::models -- --nocapture --test-threads 1
}

# A few seconds of each target. `cargo test` replays the corpora.
fuzz() {
    step 5m "fuzz: format" cargo fmt --manifest-path fuzz/Cargo.toml --check
    step 40m "fuzz: each target" env CARGO_PROFILE_RELEASE_OPT_LEVEL=1 scripts/fuzz.sh 8
    wanted "fuzz: schemathesis" || return 0
    unshare --map-root-user --net ip link >/dev/null 2>&1 ||
        { not_here "fuzz: schemathesis" "needs a network namespace" && return; }
    compile
    from_pypi schemathesis 4.32.5
    python_step 20m "fuzz: schemathesis" env GMS="$gms" scripts/schemathesis.sh
}

# Members of other systems, which `gms-bench compare` builds when it needs them, and another reader of schedules.
peers() {
    local peers=gms-bench/peers/Cargo.toml
    step 5m "peers: format" cargo fmt --manifest-path "$peers" --check
    step 40m "peers: lints" env CARGO_TARGET_DIR="$target/peers" \
        cargo clippy --all-targets --locked --manifest-path "$peers" -- -D warnings
    wanted "peers: schedules beside cronsim" || return 0
    compile
    python_step 10m "peers: schedules beside cronsim" scripts/cronsim.sh "$(python_tools cronsim)" "$gms"
}

# Each of these compiles the core once more.
builds() {
    # The core's tests are a part of those that run with the runtime, so they need only compile.
    step 30m "builds: core alone" cargo clippy -p gms-core --no-default-features --lib --tests --locked -- -D warnings
    # What is measured is built with optimisation, but what compiles does so without.
    step 40m "builds: benchmarks" cargo bench --workspace --no-run --profile dev --locked
}

step 5m "fetch dependencies" cargo fetch --locked
install_packages
# These only compute, in a target folder of their own, while the other parts mostly wait.
compute() { sweeps; models; true; }
# A subshell lacks the trap that lets steps beside a failed one end, and take their namespaces down.
others() (
    trap wait EXIT
    for part in $PARTS; do [[ $part =~ sweeps|models ]] || "$part"; done
    true
)
humbly compute &
computing=$!
if ! others || [ -e "$tally/failed" ]; then
    # The report of a failure must not wait for hours.
    pkill --parent "$computing"
    exit 1
fi
wait "$computing" || exit 1
conclude
