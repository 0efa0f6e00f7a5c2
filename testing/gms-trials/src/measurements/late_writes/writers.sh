#!/bin/sh
# A program whose 20 children append to the file `lines` without pause. Each line is "PLACE RUN WRITER".
# A line has 16 bytes, so it never spans two pages: SIGKILL could end a write between them.
#
# Usage: writers.sh PLACE PID_OF_THE_BENCHMARK HOW_MANY_CALL_SETSID

write() {
    # Some go on after SIGTERM, so that only SIGKILL ends the program.
    [ $((writer % 2)) = 0 ] || trap '' TERM
    # The benchmark opens this pipe shortly before a fault. Writing all the time would starve the clusters.
    : <"go-$place"
    while [ -d "/proc/$bench" ]; do echo "$place $run $writer"; done
}

if [ "$1" = child ]; then
    write
    exit
fi

# A process id would not do: it may be that of another namespace, or be used again.
read -r run </proc/sys/kernel/random/uuid
export place="$1" bench="$2" run="${run%%-*}" writer=1000
exec >>lines
echo "$place $run $writer"
# The kernel sends SIGHUP to a stopped group that loses its parent. That must not do the supervisor's work.
trap '' HUP
while [ $((writer += 1)) -le 1020 ]; do
    if [ $((writer - 1000)) -le "$3" ]; then setsid sh "$0" child & else write & fi
done
wait
