# How .ci/run and scripts/long.sh run and count their steps. Each sources this with its own arguments, which are patterns.

set -uo pipefail
exec </dev/null
export CARGO_TERM_COLOR=never CARGO_NET_RETRY=5 RUST_BACKTRACE=1
# A CI job builds once, on few cores. Elsewhere, the steps reuse the build of a plain `cargo test`.
[ -z "${CI:-}" ] || export CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_CODEGEN_UNITS=1
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
gms=$target/debug/gms
# Tools stay here for the next clone. Each has its version in its path.
cache=${XDG_CACHE_HOME:-$HOME/.cache}/gms-ci
only=$(IFS='|' && echo "$*")
tally=$(mktemp -d)
touch "$tally"/{ran,absent,prepared}
mkdir -p "$tally/bin" "$cache"
PATH=$tally/bin:$PATH
# Steps that run beside a failed one get their time to end, and to take their namespaces and containers down.
trap 'touch "$tally/failed"; wait; rm -rf "$tally"' EXIT

# prepares NAME: whether this step only makes something that other steps need.
prepares() { [[ $1 =~ ^(install|fetch|compile) ]]; }

# wanted NAME: whether this step runs under the patterns.
wanted() { prepares "$1" || [[ -z $only || $1 =~ $only ]]; }

# step LIMIT NAME COMMAND…: runs the command, at most for LIMIT (as timeout takes it). Its output is in $log and
# $log.errors. Returns false if the step is not wanted.
step() {
    local limit=$1 name=$2 begun=$SECONDS code tests
    shift 2
    wanted "$name" || return 1
    [ ! -e "$tally/failed" ] || exit 1
    log=$(mktemp -p "$tally")
    # In one file, the test runner's lines could break into those that tell of a skip.
    timeout --kill-after=20s "$limit" "$@" >"$log" 2>"$log.errors"
    code=$?
    if [ "$code" -ne 0 ]; then
        cat "$log.errors" "$log"
        [ "$code" -ne 124 ] || echo "     (took longer than $limit)"
        fail "$name after $((SECONDS - begun)) s, with exit code $code of: $*"
    fi
    tests=$(count_tests "$log")
    printf 'ok   %-48s %4d s%s\n' "$name" $((SECONDS - begun)) "$([ "$tests" -eq 0 ] || echo "   $tests tests")"
    echo "$tests" >>"$tally/ran"
    ! prepares "$name" || echo $((SECONDS - begun)) >>"$tally/prepared"
    sed -n '/ stalls::tests::/!s/^repeating /--   &/p' "$log.errors"
    sed -n -E '/^skipped[: ]|^test .* \.\.\. ignored/p' "$log" "$log.errors" | judge_skips "$name" ||
        fail "$name skipped something that .ci/skips does not list"
}

# count_tests LOG: prints how many tests passed.
count_tests() { awk '/^test result: ok\./ {n += $4} /^[0-9]+ passed, 0 failed$/ {n += $1} END {print n + 0}' "$1"; }

# not_here NAME WHY: says that a step can't run.
not_here() {
    wanted "$1" || return 0
    echo "$1" >>"$tally/absent"
    echo "$2" | judge_skips "$1" || fail "$1 can't run, and .ci/skips does not allow that"
}

# judge_skips STEP: reads a skip from each line. Prints the listed reasons, and fails if a skip has none.
judge_skips() {
    awk -v step="$1" -v is_root="$(is_root && echo 1)" '
        NR == FNR {
            if (/^#/ || !NF) next
            if (/^\[/) applies = $0 == "[always]" || !is_root
            else if (/^ /) { if (applies) reason[count] = substr($0, 5) }
            else if (applies) pattern[++count] = $0
            next
        }
        {
            for (each = 1; each <= count && (step ": " $0) !~ pattern[each]; each++);
            if (each <= count) seen[each]++
            else { print "     " $0; unlisted = 1 }
        }
        END {
            for (each = 1; each <= count; each++)
                if (each in seen) printf "--   %s: %d left out. %s\n", step, seen[each], reason[each]
            exit unlisted
        }' .ci/skips -
}

# beside COMMAND…: runs the command in the background, until `together` waits for it.
beside() {
    { "$@" || true; } &
    running+=($!)
}
running=()

together() {
    local each
    for each in "${running[@]}"; do wait "$each" || exit 1; done
    running=()
}

# humbly COMMAND…: runs the command with the processor time that all others leave. Call it in the background.
humbly() {
    chrt --idle --pid 0 "$BASHPID"
    "$@"
}

# compile [FLAG…]: builds these tests, or all. `--workspace` always selects the same features, so it compiles only once.
compile() {
    step 30m "compile" cargo test "${@:---workspace}" --no-run --locked
    cp "$log.errors" "$tally/programs"
}

# test_program TEST: prints the path of a compiled test program.
test_program() {
    realpath -e "$(sed -n "s|.*Executable .*(\(.*/$1-[0-9a-f]*\))\$|\1|p" "$tally/programs")"
}

# test_step LIMIT NAME CRATE/TEST [VARIABLE=VALUE…] -- [ARGUMENT…]: a step that runs one compiled test program.
# Cargo would wait for its lock, which a lint may hold for minutes.
test_step() {
    local limit=$1 name=$2 crate=${3%/*} program variables=()
    wanted "$name" || return 0
    program=$(test_program "${3##*/}")
    shift 3
    while [ "$1" != -- ]; do variables+=("$1") && shift; done
    step "$limit" "$name" env -C "$crate" "${variables[@]}" "$program" "${@:2}"
    grep -q '^test result: ok\. [1-9]' "$log" || fail "$name ran no test"
}

# nemesis_step NAME JUDGED ARGUMENT…: a run that judged nothing under the heading JUDGED proves nothing.
nemesis_step() {
    step 20m "$1" "$target/debug/gms-trials" nemesis "${@:3}" || return 0
    # The summary says what was never drawn, and what was not judged.
    sed -n '/^Seed /,$s/^/     /p' "$log"
    grep -A1 "^$2" "$log" | grep '^ *[1-9][0-9]* held' >/dev/null || fail "$1: nothing held under '$2'"
}

is_root() { [ "$(id -u)" -eq 0 ]; }
has_docker() { is_root && timeout 20 docker version >/dev/null 2>&1; }
has_python() { python3 -c 'import ensurepip' 2>/dev/null; }

# python_step LIMIT NAME COMMAND…: a step that needs Python.
python_step() {
    if has_python; then step "$@"; else not_here "$2" "needs Python with venv"; fi
}

# clients_step NAME [WORD]: a step that runs scripts/clients.sh. As root, it must skip no language and no tool.
clients_step() {
    local required=gunicorn
    ! is_root || required+=,node,go,java,openssl,haproxy,namespaces,pidfd,accounts
    python_step 20m "$1" env GMS_TEST_REQUIRE=$required scripts/clients.sh "$(python_tools clients)" "$gms" "${@:2}"
}

# python_tools NAME: prints a folder for a Python environment. Steps that run side by side must not install into one.
python_tools() { echo "$cache/$(python3 --version 2>/dev/null | tr 'P ' p-)-$1"; }

# from_pypi NAME VERSION: puts that program into PATH.
from_pypi() {
    local venv=$cache/$1-$2
    has_python || return 0
    "$venv/bin/$1" --help >/dev/null 2>&1 || step 20m "install $1" \
        sh -c 'python3 -m venv --clear "$0" && "$0/bin/pip" install --quiet "$1"' "$venv" "$1==$2"
    # Only the program: the folder also has a python3.
    ln -sf "$venv/bin/$1" "$tally/bin"
}

# from_cargo TOOL VERSION: puts cargo-TOOL into PATH. Optimising it would take far longer than it ever runs.
from_cargo() {
    PATH=$PATH:$cache/cargo-$1-$2/bin
    cargo "$1" --version >/dev/null 2>&1 || step 60m "install cargo-$1" env CARGO_PROFILE_DEV_DEBUG=0 \
        cargo install "cargo-$1" --version "$2" --locked --debug --root "$cache/cargo-$1-$2"
}

fail() {
    printf 'FAIL %s\n' "$1"
    touch "$tally/failed"
    exit 1
}

# conclude: prints the sum of all steps.
conclude() {
    [ ! -e "$tally/failed" ] || exit 1
    [ -z "$only" ] || echo "all that does not match $only" >>"$tally/absent"
    local absent
    absent=$(paste -sd, "$tally/absent")
    printf 'passed: %d steps in %d s; left out: %s\n' "$(wc -l <"$tally/ran")" "$SECONDS" "${absent:-nothing}"
    awk '{n += $1} END {print n + 0 " passed, 0 failed"}' "$tally/ran"
}
