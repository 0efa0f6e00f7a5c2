#!/bin/sh
# Keeps an IP address on exactly one of two machines. Run this as root on both:
#
#   gms lead vip --key gms.key --join 10.0.0.1,10.0.0.2,10.0.0.3 -- ./floating-ip.sh 10.0.0.100/24 eth0
#
# and `gms run` with the same --key and --join on the third machine, which only helps to decide. On Debian, install iproute2 and
# iputils-arping. To follow a service, add --health-cmd: see docs/guide/schedules.md.
set -eu
address=$1 device=$2

drop() {
    # A second signal must not end this script or ip: after Ctrl-C, gms sends SIGTERM too.
    trap '' TERM INT HUP QUIT USR1 USR2
    trap - EXIT
    # arping can miss a SIGTERM while it starts, and the next owner would wait for it.
    kill -KILL ${!:-} 2> /dev/null || :
    ip address delete "$address" dev "$device"
}
trap drop EXIT
trap 'drop; exit' TERM INT HUP QUIT USR1 USR2
while :; do
    # The kernel removes the address by itself after 2 s: this script and gms may be killed, or hang.
    ip address replace "$address" dev "$device" valid_lft 2 preferred_lft 2
    # Tells all neighbours that the address is here now, and takes a second.
    arping -q -U -c 1 -I "$device" "${address%/*}" &
    # A signal ends this wait at once. The shell would first let a command in the foreground end.
    wait $!
done
