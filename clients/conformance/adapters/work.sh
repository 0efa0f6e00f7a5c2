#!/usr/bin/env bash
# The work that rust.py gives to gms. SIGUSR1 is `finish`, and SIGUSR2 is `fail`.
#
# Usage: work.sh ID STATE_FILE [OPTION…]

id=$1 state=$2 options=" ${*:3} " told='' code=''
say() { echo "$id $1 $GMS_ROLE $GMS_TOKEN"; }
# Nobody writes to this pipe, so reading it is a sleep without a child process.
exec 3<> <(:)
pause() { read -r -t 0.02 -u 3; }

trap 'told=1' TERM
trap 'code=0' USR1
trap 'code=42' USR2
echo "$$ active" >>"$state"
say started
[[ $options != *" quick "* ]] || code=0
until [[ $told$code ]]; do pause; done
echo "$$ inactive" 2>/dev/null >>"$state"
if [[ ! $code ]]; then
    say told
    while [[ $options == *" slow "* && ! $code ]]; do pause; done
fi
say stopped
exit "${code:-0}"
