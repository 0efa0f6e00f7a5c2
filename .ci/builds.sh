# The checks that only need the processor. .ci/run starts them beside the tests that mostly wait.
# No step here may replace a program in target/debug, because those tests run them.
# The limits are long, because a step stands still while the tests use the processor.

set -uo pipefail
. .ci/steps.sh
# Linux shares the processor between sessions first, and this script has its own.
echo 19 2>/dev/null >/proc/self/autogroup

# need TOOL VERSION: installs cargo-TOOL if it is missing. Optimising it would take far longer than it ever runs, and
# cargo-semver-checks optimises its dependencies even in a debug build.
need() {
    PATH=$PATH:$cache/cargo-$1-$2/bin
    cargo "$1" --version >/dev/null 2>&1 || step 40m "install cargo-$1" env CARGO_PROFILE_DEV_DEBUG=0 \
        cargo install "cargo-$1" --version "$2" --locked --debug --root "$cache/cargo-$1-$2" \
        --config 'profile.dev.package."*".opt-level=0'
}

# The first steps leave the lock on the target folder to .ci/run, which is starting its tests.

# The build of conda-forge is older, but saves minutes. If it can't be had, `need` compiles one.
prebuilt=$cache/cargo-deny-0.19.0
if [ ! -x "$prebuilt/bin/cargo-deny" ] && command -v micromamba >/dev/null; then
    timeout 20m micromamba create --yes --prefix "$prebuilt" --channel conda-forge cargo-deny=0.19.0 >/dev/null 2>&1
fi
PATH=$PATH:$prebuilt/bin
need deny 0.22.2
step 40m "licences, bans, sources" cargo deny --offline check bans licenses sources
if timeout 1m git ls-remote https://github.com/rustsec/advisory-db HEAD >/dev/null 2>&1; then
    step 40m "advisories" cargo deny check advisories
else
    not_here "advisories" "github.com can't be reached"
fi

# Members of other systems, which `gms-bench compare` builds when it needs them.
peers=gms-bench/peers/Cargo.toml
step 40m "peers: fetch dependencies" cargo fetch --locked --manifest-path "$peers"
step 40m "peers: format" cargo fmt --manifest-path "$peers" --check
step 40m "peers: lints" env CARGO_TARGET_DIR="${CARGO_TARGET_DIR:-target}/peers" \
    cargo clippy --all-targets --locked --manifest-path "$peers" -- -D warnings

# The promises of docs/upgrades.md need the git history. In a shallow clone, leave them out with GMS_HISTORY=skip.
if [ "${GMS_HISTORY:-}" != skip ]; then
    step 40m "releases: build 0.1.2" scripts/released.sh build 0.1.2
    step 40m "releases: build 0.1.1" scripts/released.sh build 0.1.1
fi

step 40m "lints" cargo clippy --workspace --all-targets --locked -- -D warnings

# The core alone has no runtime in it. Its tests are a part of those that ran with the runtime, so they need only compile.
step 40m "core alone: lints" cargo clippy -p gms-core --no-default-features --lib --tests --locked -- -D warnings
step 40m "core alone: no runtime among dependencies" sh -c \
    'tree=$(cargo tree -p gms-core --no-default-features -e normal --prefix none --locked) || exit 1
     ! printf "%s\n" "$tree" | grep -E "^(tokio|mio|socket2|tracing|getrandom|rustix) "'

# Documents. With private items, rustdoc still refuses a public link to one.
step 40m "documentation" \
    env RUSTDOCFLAGS="-D warnings" cargo doc --workspace --no-deps --document-private-items --locked

# What would be published, without building it once more.
step 40m "packages" cargo package --workspace --exclude gms-bench --exclude gms-lab --no-verify --allow-dirty --locked --offline

# The steps from here on leave the lock to .ci/run again.

# Simulations have their own clock, so no load can change their result. Optimising them saves more than it costs.
step 70m "simulations" env GMS_SWEEP=full CARGO_TARGET_DIR="$target/sweeps" \
    cargo test -p gms-sim --test sim --profile sweeps --locked

# Fuzzing: a few seconds of each target. The corpora were replayed with the tests above.
# Its build often keeps only one core busy, and so does the check of the API.
(
    log=$log.fuzz
    if command -v c++ >/dev/null; then
        step 40m "fuzz: fetch dependencies" cargo fetch --locked --manifest-path fuzz/Cargo.toml
        step 40m "fuzz: format" cargo fmt --manifest-path fuzz/Cargo.toml --check
        step 40m "fuzz: 8 s each of five targets" env CARGO_PROFILE_RELEASE_OPT_LEVEL=1 scripts/fuzz.sh 8
    else
        not_here "fuzz" "needs a C++ compiler"
    fi
    exit 0
) &
fuzzing=$!
trap wait EXIT

if [ "${GMS_HISTORY:-}" != skip ]; then
    wanted "releases: Rust API" && need semver-checks 0.51.0
    step 40m "releases: Rust API" scripts/released.sh api
    if python3 -c 'import ensurepip' 2>/dev/null; then
        from_pypi griffe 2.4.1
        step 40m "releases: Python API" scripts/released.sh python
    else
        not_here "releases: Python API" "needs Python with venv"
    fi
fi

wait "$fuzzing"
