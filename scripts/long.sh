#!/usr/bin/env bash
# The checks that take too long for .ci/run. Run them as root before a release. Those against the newest release need
# the git history.
#
#   scripts/long.sh                   every part, the cheapest first
#   scripts/long.sh PART…             these parts, such as `scripts/long.sh fuzz sweeps`
#   scripts/long.sh 'PART: STEP'      the steps whose names start like this
#
# A failure ends only its part. A part that has passed on the same files is skipped: remove target/long to repeat it.
# BUDGET is the number of seconds for which fuzz, sweeps, nemesis and mixed each search, from new random seeds.
# RELEASE_FILES is the full path of a folder from scripts/release.sh. The parts then check those files, and build none.

cd "$(dirname "${BASH_SOURCE[0]}")/.." || exit 1
. scripts/released/list.sh

PARTS="manual builds peers portable debian programs clients networks owners replicas reunions mixed_reunions members_only rollouts lists outages certificates advice manifests kubernetes chart fuzz nemesis mixed planted warnings sweeps artifacts releases old_programs ordinary joins kills gray balancer services large upgrades models"
budget=${BUDGET:-300}
[[ $budget =~ ^[1-9][0-9]{1,2}$ ]] && ((budget >= 60 && budget <= 900)) ||
    { echo "BUDGET is $budget: give 60 to 900 seconds, so that each part ends within 20 minutes" >&2 && exit 2; }
# A failed step prints its command, and so this seed.
seed=$((SRANDOM % 1000000000 + 1))

# released [optimised]: builds the newest release, and exports its path for the tests.
released() {
    step 40m "compile release $release" scripts/released.sh "${1:-build}"
    GMS_RELEASED=$(tail -n 1 "$log")
    export GMS_RELEASED
}

# release_files: builds the files that users download into $dist, and names their program $shipped. The labs run it,
# because a few clusters of unoptimised members fill two cores, and then starve.
release_files() {
    dist=$(realpath -m "${RELEASE_FILES:-$target/long/dist}")
    if [ -z "${RELEASE_FILES:-}" ]; then
        rm -rf "$dist"
        step 60m "compile the release files" scripts/release.sh "$dist"
    fi
    shipped=$(realpath -e "$dist"/gms-*-linux) || fail "$dist has no program: fill it with scripts/release.sh"
}

manual() {
    local version=0.5.2
    PATH=$cache/mdbook-$version/bin:$PATH
    [[ $(mdbook --version 2>/dev/null) == "mdbook v${version%.*}."* ]] ||
        step 30m "install mdbook" env CARGO_PROFILE_DEV_DEBUG=0 \
            cargo install mdbook --version "$version" --locked --debug --root "$cache/mdbook-$version"
    python_step 10m "manual: the site and its links" scripts/manual.sh "$(python_tools manual)"
}

# What the gate does not compile.
builds() {
    local crate
    # Within the workspace, one crate can hide that another forgot to ask for a dependency's feature.
    for crate in gms-{core,net,udp,quic,sentinel,sim,conformance,api,http,worker}; do
        step 10m "builds: $crate alone" cargo check -p "$crate" --locked
    done
    for crate in gms-* {crates,testing}/gms-*; do
        step 10m "builds: tests of ${crate##*/} alone" cargo check -p "${crate##*/}" --tests --all-features --locked
    done
    step 20m "builds: tests of the core alone" \
        cargo clippy -p gms-core --no-default-features --profile test --lib --tests --locked -- -D warnings
    step 20m "builds: benchmarks" cargo test --workspace --bench '*' --no-run --locked
}

# Members of other systems, which `gms-bench compare` builds when it needs them, and another reader of schedules.
peers() {
    local peers=testing/peers/Cargo.toml
    step 5m "peers: format" cargo fmt --manifest-path "$peers" --check
    step 20m "peers: lints" cargo clippy --all-targets --locked --manifest-path "$peers" --target-dir "$target" -- -D warnings
    compile
    python_step 10m "peers: schedules beside cronsim" scripts/cronsim.sh "$(python_tools cronsim)" "$gms" "$seed"
}

# The code for macOS: it runs here, and links for Apple silicon.
portable() {
    local cross=(scripts/portable/cross.sh "$(python_tools cross)") mixed=scripts/portable/mixed.py
    local suites=(--workspace --locked --test udp --test quic)
    # The common build folder has the dependencies already.
    local cargo=(env "RUSTC_WORKSPACE_WRAPPER=$PWD/scripts/portable/rustc.sh" "CARGO_BUILD_BUILD_DIR=$target"
        "CARGO_TARGET_DIR=$target/portable" cargo)
    compile
    step 30m "compile the portable code" "${cargo[@]}" build --bin gms "${suites[@]}"
    # The examples in that folder are those for Linux.
    step 10m "portable: UDP" "${cargo[@]}" test --workspace --locked --test udp -- --include-ignored --skip examples::
    # Without an error queue, a QUIC connection to a closed port times out. Three cases demand a refusal.
    step 10m "portable: QUIC" "${cargo[@]}" test --workspace --locked --test quic -- --include-ignored --skip example:: \
        --skip=conformance::{frames::refusal,strict::refusals,whole::giving_up_loses_nothing}
    python_step 10m "portable: the demo and a mixed cluster" python3 -B $mixed "$gms" "$target/portable/debug/gms"
    from_pypi ruff 0.17.8
    from_pypi mypy 2.5.0
    python_step 5m "portable: lints" \
        sh -ec 'ruff check --no-cache $0; ruff format --no-cache --check $0; mypy --strict --cache-dir /dev/null $0' $mixed
    python_step 20m "install the cross compiler" "${cross[@]}" install
    python_step 5m "portable: the error on Windows" "${cross[@]}" windows
    python_step 20m "portable: link for Apple silicon" "${cross[@]}" macos
}

# The README's two commands, on a second system.
debian() {
    local system=(scripts/debian.sh "$target/long/debian")
    is_root || { not_here "debian: all" "needs root" && return; }
    step 15m "install Debian 13" "${system[@]}" make
    step 20m "debian: cargo run -- demo" "${system[@]}" run cargo run -- demo
    step 40m "compile the tests in Debian 13" "${system[@]}" run cargo test --workspace --no-run
    step 20m "debian: cargo test --workspace" "${system[@]}" run cargo test --workspace
    # After a failure, the system stays for a look inside.
    rm -rf --one-file-system "$target/long/debian"
}

# GMS with other programs. The steps run one at a time, because each needs the whole machine.
programs() {
    compile
    install_serf
    test_step 10m "programs: benchmarks run" testing/gms-trials/benchmarks -- --ignored --test-threads 2
    is_root || { not_here "programs: followers, cron and containers" "needs root" && return; }
    install_promtool
    python_step 10m "programs: Prometheus and the README" testing/labs/followers.py "$gms"
    python_step 20m "programs: HAProxy" testing/labs/balancer.py "$gms"
    python_step 5m "programs: nginx" testing/labs/nginx.py "$gms"
    unpack cron usr/sbin/cron
    python_step 10m "programs: beside Debian's cron" testing/labs/cron_compare.py "$gms" "$unpacked"
    has_docker || { not_here "programs: containers" "needs a Docker engine" && return; }
    # This also makes the image for the next step.
    python_step 10m "programs: containers, image" \
        env GMS_DOCKER=required scripts/deploy.sh "$(python_tools deploy)" "$gms" test_container
    test_step 10m "programs: containers, recipe" gms-cli/processes -- --ignored lead::container::
}

clients() {
    compile
    released
    GMS_TEST_MOVES=50 clients_step "clients: all languages"
}

networks() {
    is_root || { not_here "networks: all" "needs root" && return; }
    compile
    test_step 15m "networks: all" gms-cli/netns -- --ignored networks:: --test-threads 3
    test_step 10m "networks: doctor" gms-cli/netns -- --ignored addresses::doctor:: --test-threads 8
    test_step 10m "networks: addresses" gms-cli/netns -- --ignored addresses:: firewalls:: \
        --skip={embedded::program,addresses::doctor::}
}

# These seeds were chosen in the plain network, for the faults that they draw. The part `nemesis` takes new ones.
chosen_nemesis() { nemesis_step "owners: nemesis $1" "${@:2}" --network plain; }

# Faults that threaten a job with two owners, or with none.
owners() {
    is_root || { not_here "owners: all" "needs root" && return; }
    compile
    test_step 10m "owners: scripted faults" testing/gms-trials/owners -- --ignored --test-threads 4
    beside chosen_nemesis "over quic" 'An owner within .* under faults' --for 2m --seed 42 --transport quic
    chosen_nemesis "with clients" 'Every client' --clients --for 1m --seed 45
    chosen_nemesis "with a schedule" 'Every scheduled time' --schedule --for 40s --seed 7
    # This seed begins with a failing job, a kill of members alone, and a power cut of all hosts. No run hangs.
    chosen_nemesis "with durable schedules" 'The newest due time' --durable-schedules 8 --for 35s --seed 33167
    together
}

# Identical replicas whose voters replace themselves.
replicas() {
    is_root || { not_here "replicas: all" "needs root" && return; }
    release_files
    released optimised
    python_step 20m "replicas: all" env JOINS=80 testing/labs/replicas.py "$shipped"
}

# Second clusters.
reunions() {
    is_root || { not_here "reunions: all" "needs root" && return; }
    release_files
    python_step 20m "reunions: all" env AT_ONCE=5 testing/labs/reunions.py "$shipped"
}

# The same with the newest release.
mixed_reunions() {
    is_root || { not_here "mixed_reunions: all" "needs root" && return; }
    release_files
    released optimised
    python_step 20m "mixed_reunions: all" env AT_ONCE=3 testing/labs/mixed_reunions.py "$shipped"
}

# Under overload, a listed address seems dead, and the others rightly found clusters of their own (rp-30).
members_only() {
    is_root || { not_here "members_only: all" "needs root" && return; }
    release_files
    released optimised
    python_step 20m "members_only: all" env AT_ONCE=3 testing/labs/members_only.py "$shipped"
}

# Each half-right --join, rolled out to a running cluster.
rollouts() {
    is_root || { not_here "rollouts: all" "needs root" && return; }
    release_files
    python_step 20m "rollouts: all" testing/labs/rollouts.py "$shipped"
}

# New voters in --join, and neighbouring clusters, through a second failure.
lists() {
    is_root || { not_here "lists: all" "needs root" && return; }
    release_files
    python_step 20m "lists: changes" testing/labs/lists.py "$shipped"
    python_step 20m "lists: founding" testing/labs/founding.py "$shipped"
}

# Zones that lose their network again and again. Its deadlines need the whole machine.
outages() {
    is_root || { not_here "outages: all" "needs root" && return; }
    release_files
    released optimised
    python_step 20m "outages: all" env AT_ONCE=4 testing/labs/outages.py "$shipped"
    python_step 10m "outages: sockets" testing/labs/sockets.py "$shipped"
}

# Renews certificates and replaces the CA under a running job, also with one host that is wrong.
certificates() {
    is_root || { not_here "certificates: all" "needs root" && return; }
    release_files
    released optimised
    python_step 15m "certificates: all" testing/labs/certificates.py "$shipped"
}

# Does what `gms status` advises, after each fault in each mode.
advice() {
    is_root || { not_here "advice: all" "needs root" && return; }
    compile
    release_files
    python_step 20m "advice: all" env AT_ONCE=10 testing/labs/advice.py "$shipped"
    python_step 20m "advice: networks" env AT_ONCE=10 testing/labs/networks.py "$shipped"
    python_step 20m "advice: causes" env AT_ONCE=6 testing/labs/causes.py "$shipped"
    python_step 5m "advice: embedded" env AT_ONCE=10 GMS_EMBEDDED="$(test_program netns)" testing/labs/embedded.py "$shipped"
}

# Together, these could take over 20 minutes.
manifests() { on_kubernetes manifests one-node dns-0; }
kubernetes() { on_kubernetes kubernetes dns-30; }
chart() { on_kubernetes chart releases new-nodes; }

# on_kubernetes PART RUN…: each run has a real cluster. That needs cgroup v1, so many machines skip it.
on_kubernetes() {
    local why="needs root and a Docker engine" run
    export KUBELAB_TOOLS=${KUBELAB_TOOLS:-$cache/kubernetes-1.34}
    has_docker && why=$(deploy/tests/kubelab.py check 2>&1) || { echo "skipped: $why" >"$result" && exit 0; }
    release_files
    step 15m "install Kubernetes" deploy/tests/kubelab.py install
    # That script makes the image before it runs any test.
    python_step 10m "install the base image" \
        env GMS_DOCKER=required scripts/deploy.sh "$(python_tools deploy)" "$shipped" only_when_dns_knows_it
    for run in "${@:2}"; do
        step 20m "$1: $run" env GMS_TEST_PROGRAM="$shipped" KUBELAB="$target/long/kubelab-$run" \
            python3 -B deploy/tests/on_kubernetes.py "$run"
    done
}

# `cargo test` replays the corpora.
fuzz() {
    local fuzz=(env CARGO_PROFILE_RELEASE_OPT_LEVEL=1 CARGO_PROFILE_RELEASE_DEBUG=0 "FUZZ_SEED=$seed" scripts/fuzz.sh)
    step 5m "fuzz: format" cargo fmt --manifest-path fuzz/Cargo.toml --check
    ! wanted "fuzz: seven targets" || step 40m "compile the fuzz targets" "${fuzz[@]}" build
    step 20m "fuzz: seven targets" "${fuzz[@]}" $((budget / 7))
    wanted "fuzz: schemathesis" || return 0
    unshare --map-root-user --net ip link >/dev/null 2>&1 ||
        { not_here "fuzz: schemathesis" "needs a network namespace" && return; }
    compile
    from_pypi schemathesis 4.32.5
    python_step 10m "fuzz: schemathesis" env GMS="$gms" "FUZZ_SEED=$seed" scripts/schemathesis.sh
}

# The nemesis runs in up to three groups, which must fit the part's time. Each run has its own namespaces, and seeds that
# follow each other draw different networks.
nemesis_time=$((budget < 330 ? budget : 330))s
crontab=('The newest due time' --durable-schedules 8 --member-timeout 3s)

nemesis() {
    local service=('An owner within .* under faults' --for "$nemesis_time")
    local status=('After a yes of --without' --status --for "$nemesis_time")
    local scheduled=("${crontab[@]}" --for "$nemesis_time")
    local copies=('A job runs if most hosts' --crontabs --for "$nemesis_time")
    # Of two seeds that are six apart, one trusts DNS and the other has an operator.
    local replicas=('The job has an owner in time after a death' --replicas --for "$nemesis_time")
    is_root || { not_here "nemesis: all" "needs root" && return; }
    compile
    beside nemesis_step "nemesis: a service over udp" "${service[@]}" --serving --seed "$seed"
    beside nemesis_step "nemesis: a crontab over udp" "${scheduled[@]}" --seed $((seed + 2))
    beside nemesis_step "nemesis: status over udp" "${status[@]}" --seed $((seed + 6))
    beside nemesis_step "nemesis: copies of a crontab" "${copies[@]}" --seed $((seed + 8))
    together
    beside nemesis_step "nemesis: a service over quic" "${service[@]}" --serving --seed $((seed + 1)) --transport quic
    beside nemesis_step "nemesis: a crontab over quic" "${scheduled[@]}" --seed $((seed + 3)) --transport quic
    beside nemesis_step "nemesis: status over quic" "${status[@]}" --seed $((seed + 7)) --transport quic
    together
    # Beside four other clusters on two cores, these starve when they all start again, and then have no owner in time.
    beside nemesis_step "nemesis: replicas over udp" "${replicas[@]}" --seed $((seed + 10))
    beside nemesis_step "nemesis: replicas over quic" "${replicas[@]}" --seed $((seed + 16)) --transport quic
    together
}

# The nemesis, with a crontab on today's program and on the newest release.
mixed() {
    local mixed=("${crontab[@]}" --for "$nemesis_time")
    is_root || { not_here "mixed: all" "needs root" && return; }
    compile
    released
    beside nemesis_step "mixed: over udp" "${mixed[@]}" --older-gms "$GMS_RELEASED" --seed "$seed"
    beside nemesis_step "mixed: over quic" "${mixed[@]}" --older-gms "$GMS_RELEASED" --seed $((seed + 1)) --transport quic
    together
}

# sim_step NAME FILTER…: these tests of the simulator, at their full size. All of them would not fit one part.
sim_step() {
    compile --profile sweep -p gms-sim --test sim
    test_step 20m "$1" crates/gms-sim/sim GMS_SWEEP=full "GMS_SWEEP_SECONDS=$budget" "RUST_TEST_THREADS=$(nproc)" -- \
        --include-ignored "${@:2}"
}

planted() { sim_step "planted: all faults" planted::; }
warnings() { sim_step "warnings: up to 1024 members" quiet::; }

sweeps() {
    compile
    test_step 5m "sweeps: unit tests" gms-core/gms_core PROPTEST_CASES=1000 GMS_CRONTAB_SEEDS=40 -- \
        agreement_props random_edits
    compile --profile sweep -p gms-core --features planted --test fuzz_corpus
    test_step 5m "sweeps: mutated inputs" gms-core/fuzz_corpus GMS_SWEEP=full -- --include-ignored mutated_
    sim_step "sweeps: simulations" --skip={planted,quiet}::
}

# The files that users download, and every test of deploy/tests with their program.
artifacts() {
    has_docker || { not_here "artifacts: in containers" "needs root and a Docker engine" && return; }
    released
    release_files
    python_step 20m "artifacts: in containers" env GMS_DOCKER=required "GMS_RELEASE=$dist" \
        scripts/deploy.sh "$(python_tools deploy)" "$shipped"
}

releases() {
    compile
    released
    test_step 15m "releases: upgrade and downgrade" gms-cli/processes -- --ignored with_release
}

# The programs of the newest release's manual, on today's crates and clients.
old_programs() {
    compile
    released
    ! wanted "old_programs: Rust" || step 30m "compile the release's Rust programs" scripts/released.sh rust --no-run
    step 10m "old_programs: Rust" scripts/released.sh rust -- --include-ignored --skip=addresses::{ipv6,both_families}
    python_step 10m "old_programs: clients" scripts/released.sh clients "$gms"
}

# Everyday setups must be as healthy as with the newest release.
ordinary() {
    has_docker || { not_here "ordinary: deployments" "needs root and a Docker engine" && return; }
    compile
    release_files
    released optimised
    # That script makes the image before it runs any test.
    python_step 10m "install the image with systemd" \
        env GMS_DOCKER=required scripts/deploy.sh "$(python_tools deploy)" "$shipped" a_first_installation
    python_step 20m "ordinary: deployments" env "GMS_TEST_BENCH=$gms-bench" \
        deploy/tests/ordinary.py "$GMS_RELEASED@$release_commit" "$shipped"
    # These rows failed on the release, so they had nothing to compare with.
    sed -n -E '/^(fixed| )/s/^/     /p' "$log"
}

# The memory and CPU time of members after 2000 joins.
joins() {
    is_root || { not_here "joins: both transports" "needs root" && return; }
    release_files
    python_step 20m "joins: both transports" \
        testing/labs/replicas.py "$shipped" many_joins many_joins_over_quic
}

# Kills among distant hosts: with a lost SYN, without TCP, and around a renewal.
kills() {
    is_root || { not_here "kills: all" "needs root" && return; }
    release_files
    python_step 20m "kills: all" testing/labs/kills.py "$shipped" \
        lost-syn-udp lost-syn-quic no-tcp renewal renewal-no-icmp renewed-restart
    sed 's/^/     /' "$log"
}

# Lossy and deaf hosts, among 5 and 36.
gray() {
    is_root || { not_here "gray: all" "needs root" && return; }
    release_files
    python_step 20m "gray: all" env AT_ONCE=6 testing/labs/gray.py "$shipped"
    sed 's/^/     /' "$log"
}

# The requests that fail behind HAProxy, with the manual's recipe and without GMS.
balancer() {
    is_root || { not_here "balancer: all" "needs root" && return; }
    release_files
    python_step 20m "balancer: all" testing/labs/failed_requests.py "$shipped"
    sed 's/^/     /' "$log"
}

# Several services on each host: planned work behind HAProxy and nginx, the times of failures, and the cost among 100.
# Then the watched ports of real servers, and storms of random faults.
services() {
    is_root || { not_here "services: all" "needs root" && return; }
    install_promtool
    release_files
    python_step 20m "services: all" testing/labs/services.py "$shipped"
    sed 's/^/     /' "$log"
    install_packages pg_ctlcluster:postgresql mariadb-install-db:mariadb-server redis-server:redis-server \
        dnsmasq:dnsmasq-base systemd-socket-activate:systemd
    python_step 10m "services: ports" testing/labs/ports.py "$shipped"
    sed 's/^/     /' "$log"
    python_step 20m "services: storms" testing/labs/drains.py "$shipped"
}

# Clusters above 32 members, and overload.
large() {
    local transport
    is_root || { not_here "large: all" "needs root" && return; }
    compile
    for transport in udp quic; do
        beside nemesis_step "large: starvation over $transport" 'An owner within .* under faults' \
            --starve --for 2m --seed 42 --network plain --transport $transport
    done
    together
    large_steps large starved-start hundred buffers-udp buffers-quic
}

# Rolling upgrades and downgrades of 40 members.
upgrades() {
    is_root || { not_here "upgrades: all" "needs root" && return; }
    released optimised
    large_steps upgrades upgrade-udp upgrade-quic
}

# large_steps PART SCENARIO…: one at a time, because each needs the whole machine.
large_steps() {
    local scenario
    release_files
    for scenario in "${@:2}"; do
        wanted "$1: $scenario" || continue
        python_step 10m "$1: $scenario" testing/labs/large.py "$shipped" "$scenario"
        sed 's/^/     /' "$log"
    done
}

# One model at a time, because each keeps all its states in memory.
models() {
    local unpacked
    if ! command -v spin >/dev/null; then
        unpack spin usr/bin/spin
        PATH=$PATH:$unpacked/usr/bin
    fi
    step 10m "models: founding among replicas" scripts/models/founding.sh
    step 10m "models: a first start beside an old cluster" scripts/models/first_start.sh
    step 10m "models: the leases of a first start" scripts/models/first_leases.sh
    compile --profile sweep -p gms-core --features planted --lib
    test_step 20m "models: in full" gms-core/gms_core GMS_MODEL=full -- \
        membership::models --include-ignored --test-threads 1
}

# run_part NAME: a subshell gives the part its own tally, and keeps its failure from ending the others.
run_part() (
    . .ci/steps.sh "^$1"
    . .ci/packages.sh
    SECONDS=0
    step 5m "fetch dependencies" cargo fetch --locked
    install_packages
    "${1%%:*}"
    [ ! -e "$tally/failed" ] || exit 1
    [ ! -s "$tally/absent" ] || { echo "left out $(paste -sd, "$tally/absent")" >"$result" && exit 1; }
    [ "$(wc -l <"$tally/ran")" -gt "$(wc -l <"$tally/prepared")" ] || fail "no step is called '$1'"
    local prepared=$(($(paste -sd+ "$tally/prepared")))
    ((SECONDS - prepared <= 20 * 60)) || fail "$1 took $((SECONDS - prepared)) s, which is over 20 minutes"
    echo "passed in $((SECONDS - prepared)) s, after $prepared s of compiling" >"$result"
)

# tree: prints a hash of the files as they are now, committed or not, and of those in RELEASE_FILES.
tree() {
    git ls-files -z --cached --others --exclude-standard |
        xargs -0 sha256sum ${RELEASE_FILES:+"$RELEASE_FILES"/*} 2>&1 | sort | sha256sum | cut -c-16
}

# shellcheck disable=SC2086 # one argument for each part
[ $# -gt 0 ] || set -- $PARTS
# The workflow passes patterns, as it does to .ci/run.
set -- "${@#^}"
for part; do
    [[ " $PARTS " == *" ${part%%:*} "* ]] || { echo "there is no part '$part': choose from $PARTS" >&2 && exit 2; }
done
git rev-parse HEAD >/dev/null || exit 2

trap 'exit 130' INT
summary=() code=0
for part; do
    result=${CARGO_TARGET_DIR:-target}/long/$(tree)-$budget-$UID/$part
    mkdir -p "${result%/*}"
    if grep -qs ^passed "$result"; then
        summary+=("$part: skipped, because these files $(<"$result")")
    else
        echo FAILED >"$result"
        run_part "$part" || code=1
        summary+=("$part: $(<"$result")")
    fi
done
printf '%s\n' "" "${summary[@]}"
exit "$code"
