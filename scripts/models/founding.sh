#!/usr/bin/env bash
# Checks founding.pml with spin and a C compiler. Its rules must hold, and each planted fault must be found.
#
#   scripts/models/founding.sh         all runs
#   scripts/models/founding.sh TEXT    those whose line of output contains TEXT, such as SKEW=1
set -euo pipefail

# WITNESS is no fault: finding it shows that the model reaches a second cluster with several voters.
FAULTS="ANY_LIST UNSYNCED_ANSWER UNSYNCED_CHANGE SEAT_STORED_EARLY NO_WAIT SKIPS_REPLICA ADDRESS_SEATS OLD_STAMP
    STORED_SKIP_ROLL STAMP_BEFORE_TOKEN WITNESS"
only=${1:-} runs=0
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
cp "$(dirname "${BASH_SOURCE[0]}")/founding.pml" "$folder"
cd "$folder"

# check BOUNDS FAULT...: searches all states without a fault, and then with each.
check() {
    local bounds=$1 fault each defines outcome expected
    for fault in none "${@:2}"; do
        [[ "$bounds fault=$fault" == *"$only"* ]] || continue
        defines=() runs=$((runs + 1))
        for each in $bounds; do defines+=("-D$each"); done
        for each in $FAULTS; do defines+=("-D$each=$([ "$each" = "$fault" ] && echo 1 || echo 0)"); done
        spin "${defines[@]}" -a founding.pml
        cc -O1 -w -DSAFETY -DNOREDUCE -DNOBOUNDCHECK -DMEMLIM=1500 -o pan pan.c
        ./pan -E -n -m500000 -w23 >log || true
        if grep -q 'assertion violated' log; then
            outcome=found
        elif grep -q 'errors: 0' log && ! grep -Eq 'not completed|too small' log; then
            outcome=holds
        else
            outcome=unfinished
        fi
        echo "$bounds fault=$fault: $outcome, $(awk '/states, stored/ { print $1 }' log) states"
        [ "$fault" = none ] && expected=holds || expected=found
        [ "$outcome" = "$expected" ] || { cat log >&2 && exit 1; }
    done
}

calls="N=3 CALLERS=2 RESUMERS=3 STAYERS=0 SKEW=0 LISTS=4 CLUSTERS=2"
check "$calls TRUST=1 FIRST=0" NO_WAIT SKIPS_REPLICA ANY_LIST WITNESS
check "$calls TRUST=0 FIRST=0" ADDRESS_SEATS UNSYNCED_CHANGE SEAT_STORED_EARLY
check "$calls TRUST=1 FIRST=7" STORED_SKIP_ROLL
check "$calls TRUST=0 FIRST=7" UNSYNCED_ANSWER
restarts="CALLERS=0 TRUST=0 LISTS=6 CLUSTERS=3"
check "$restarts N=4 FIRST=15 RESUMERS=1 STAYERS=2 SKEW=0" OLD_STAMP
check "$restarts N=3 FIRST=7 RESUMERS=2 STAYERS=0 SKEW=1" STAMP_BEFORE_TOKEN
((runs > 0)) || { echo "no run contains $only" >&2 && exit 2; }
