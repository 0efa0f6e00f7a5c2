# How .ci/run and .ci/builds.sh run and count their steps. GMS_CI_TALLY names a folder that they share.

# Nothing is built twice here, and what a later build could start from is half of the target folder.
export CARGO_INCREMENTAL=0
export CARGO_TERM_COLOR=never CARGO_NET_RETRY=5 RUST_BACKTRACE=1
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
PATH=$PATH:$target/tools/bin
log=$(mktemp -p "$GMS_CI_TALLY")

# step LIMIT NAME COMMAND…: runs the command, at most for LIMIT (as timeout takes it).
step() {
    local limit=$1 name=$2 begun=$SECONDS code
    shift 2
    timeout --kill-after=20s "$limit" "$@" >"$log" 2>&1
    code=$?
    if [ "$code" -ne 0 ]; then
        cat "$log"
        [ "$code" -eq 124 ] && echo "     (took longer than $limit)"
        printf 'FAIL %-44s %4d s   %s\n' "$name" $((SECONDS - begun)) "exit code $code of: $*"
        exit 1
    fi
    printf 'ok   %-44s %4d s' "$name" $((SECONDS - begun))
    local tests
    tests=$(awk '/^test result: ok\./ {n += $4} END {print n + 0}' "$log")
    [ "$tests" -gt 0 ] && printf '   %d tests' "$tests"
    printf '\n'
    echo "$tests" >>"$GMS_CI_TALLY/ran"
}

# not_here NAME WHY: says that a step has nothing to do.
not_here() {
    printf -- '--   %-44s %s\n' "$1" "$2"
    echo "$1" >>"$GMS_CI_TALLY/absent"
}

fail() {
    printf 'FAIL %s\n' "$1"
    exit 1
}
