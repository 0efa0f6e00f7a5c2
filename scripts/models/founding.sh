#!/usr/bin/env bash
# Checks founding.pml with spin and a C compiler. Its rules must hold, and each planted fault must be found.
#
#   scripts/models/founding.sh         all runs
#   scripts/models/founding.sh TEXT    those whose line of output contains TEXT, such as SKEW=1
set -euo pipefail

# WITNESS is no fault: finding it shows that the model reaches a second cluster with several voters.
FAULTS="ANY_LIST UNSYNCED_ANSWER UNSYNCED_CHANGE SEAT_STORED_EARLY NO_WAIT SKIPS_REPLICA ADDRESS_SEATS OLD_STAMP
    STORED_SKIP_ROLL STAMP_BEFORE_TOKEN WITNESS"
MODEL=founding.pml
# shellcheck source=scripts/models/spin.sh
source "$(dirname "${BASH_SOURCE[0]}")/spin.sh"

# check BOUNDS FAULT...: searches all states without a fault, and then with each.
check() {
    local bounds=$1 fault each defines
    for fault in none "${@:2}"; do
        defines=()
        for each in $bounds; do defines+=("-D$each"); done
        for each in $FAULTS; do defines+=("-D$each=$([ "$each" = "$fault" ] && echo 1 || echo 0)"); done
        search "$bounds fault=$fault" "$fault" "${defines[@]}"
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
fail_if_nothing_ran
