#!/usr/bin/env bash
# Checks first_leases.pml with spin and a C compiler. Its rule must hold, and each unsafe case must be found.
#
#   scripts/models/first_leases.sh         all runs
#   scripts/models/first_leases.sh TEXT    those whose line of output contains TEXT
set -euo pipefail

MODEL=first_leases.pml
# shellcheck source=scripts/models/spin.sh
source "$(dirname "${BASH_SOURCE[0]}")/spin.sh"

# check STORES_AT NOTICES FAULT: the rule must hold if FAULT is `none`, and break otherwise.
check() { search "STORES_AT=$1 NOTICES=$2 fault=$3" "$3" "-DSTORES_AT=$1" "-DNOTICES=$2"; }

check 2 1 none
check 4 1 "stored too late for the peers to notice"
check 2 0 "peers sleep through the grace period"
fail_if_nothing_ran
