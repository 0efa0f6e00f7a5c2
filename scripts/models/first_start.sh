#!/usr/bin/env bash
# Checks first_start.pml with spin and a C compiler. Its rules must hold, and each unsafe case and planted fault
# must be found.
#
#   scripts/models/first_start.sh         all runs
#   scripts/models/first_start.sh TEXT    those whose line of output contains TEXT, with a shortest trace of each find
set -euo pipefail

CASES="BEHIND_CUT RETURN_CUT RETURN_UNSEEN FOUNDER_CUT FOUNDER_DEAD QUICK_REJOIN"
# WITNESS is no fault: finding it shows that the new list can act at all.
FAULTS="MAJORITY_FOUNDS NO_GIVING_UP WORKED_BY_CLOCK IGNORES_CALLERS IGNORES_BROKEN NEW_ONLY_WHILE_FREE IGNORES_LISTED WITNESS"
MODEL=first_start.pml BREADTH_FIRST=1
# shellcheck source=scripts/models/spin.sh
source "$(dirname "${BASH_SOURCE[0]}")/spin.sh"

# check LIST SWITCHES EXTRA...: searches all states with those switches on, and then with each extra one.
check() {
    local list=$1 switches=$2 extra each defines
    for extra in none "${@:3}"; do
        defines=("-DLIST=$list")
        for each in ALL_ACK SHORT_FOUNDS ROLLBACK RETIRED_UNSEEN IGNORES_STAYING_OUT WORKER IGNORES_WORKERS $CASES $FAULTS; do
            defines+=("-D$each=$([[ " $switches $extra " == *" $each "* ]] && echo 1 || echo 0)")
        done
        search "LIST=$list ${switches:+$switches }extra=$extra" "$extra" "${defines[@]}"
    done
}

read -ra extras <<<"$CASES $FAULTS"
check 7 "" "${extras[@]}"
# With an ack from every founder, no lost founder matters, even if nobody gives up for it.
check 7 "ALL_ACK NO_GIVING_UP FOUNDER_CUT FOUNDER_DEAD QUICK_REJOIN" BEHIND_CUT WORKED_BY_CLOCK NEW_ONLY_WHILE_FREE WITNESS
check 7 ROLLBACK IGNORES_STAYING_OUT RETIRED_UNSEEN WITNESS
# A worker brings no majority back, but behind a cut it is the only sign of the old cluster.
check 7 "WORKER BEHIND_CUT" IGNORES_WORKERS
# A short list is safe even behind a cut.
check 1 "$CASES" SHORT_FOUNDS
check 3 "$CASES" SHORT_FOUNDS
fail_if_nothing_ran
