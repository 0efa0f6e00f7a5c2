# shellcheck shell=bash
# What the scripts of the models share. Set MODEL to the model's file, and source this. It moves to a scratch folder.
#
# `only` is the script's argument, which selects runs by a part of their line of output.

only=${1:-} runs=0
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
cp "$(dirname "${BASH_SOURCE[0]}")/$MODEL" "$folder"
cd "$folder" || exit

# search RUN EXTRA DEFINES...: searches all states, unless RUN is not selected. The rules must hold if EXTRA is `none`,
# and break otherwise. With BREADTH_FIRST set, a selected run prints a shortest trace of its find.
search() {
    local run=$1 extra=$2 defines=("${@:3}") outcome=unfinished expected=found
    [[ $run == *"$only"* ]] || return 0
    runs=$((runs + 1))
    spin "${defines[@]}" -a "$MODEL"
    cc -O1 -w -DSAFETY ${BREADTH_FIRST:+-DBFS} -DNOREDUCE -DNOBOUNDCHECK -DMEMLIM=1500 -o pan pan.c
    ./pan -E -n -m500000 -w23 >log || true
    if grep -q 'assertion violated' log; then
        outcome=found
    elif grep -q 'errors: 0' log && ! grep -Eq 'not completed|too small' log; then
        outcome=holds
    fi
    echo "$run: $outcome, $(awk '/states, stored/ { print $1 }' log) states"
    if [[ ${BREADTH_FIRST:-} && $only && $outcome == found ]]; then
        spin "${defines[@]}" -t -T -B "$MODEL" | sed '/^spin: /d; s/^/    /'
    fi
    [ "$extra" != none ] || expected=holds
    [ "$outcome" = "$expected" ] || { cat log >&2 && exit 1; }
}

fail_if_nothing_ran() {
    ((runs > 0)) || { echo "no run contains $only" >&2 && exit 2; }
}
