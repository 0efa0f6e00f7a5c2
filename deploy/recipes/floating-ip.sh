#!/bin/sh
# Keeps an IPv4 or IPv6 address on exactly one of two machines. Run this as root on both:
#
#   gms lead vip --key gms.key --join 10.0.0.1,10.0.0.2,10.0.0.3 -- ./floating-ip.sh 10.0.0.100/24 eth0
#
# and `gms run` with the same --key and --join on the third machine, which only helps to decide. On Debian, install iproute2 and
# iputils-arping. docs/guide/services.md explains FLOATING_IP_WAIT, and how to follow a service with --health-url.
#
# A program after the device runs together with the address, as docs/guide/services.md shows. It starts when the address
# is there, and the address stays until it has ended.
set -eu

refuse() {
    echo "floating-ip.sh: $1" >&2
    exit 2
}

# A signal ends this wait at once. The shell would first let a command in the foreground end.
pause() {
    sleep "$1" &
    wait $!
}

drop() {
    # A second signal must not end this script or ip: after Ctrl-C, gms sends SIGTERM too.
    trap '' TERM INT HUP QUIT USR1 USR2
    trap - EXIT
    # A command can miss a SIGTERM while it starts, and the next owner would wait for it.
    arping=$(cat "/proc/$announcer/task/$announcer/children" 2> /dev/null || :)
    # shellcheck disable=SC2086 # These are lists of pids.
    kill -KILL ${!:-} $announcer $arping 2> /dev/null || :
    [ -z "$is_added" ] || ip address delete "$address" dev "$device"
}

announce() {
    # One arping exits with 1 if nobody answers, and nobody should. So only a printed error counts.
    said=$(arping -q -U -c 1 -I "$device" ${sender:+-S "$sender"} "${address%/*}" 2>&1) || [ -z "$said" ] || {
        echo "$said" >&2
        return 1
    }
}

start_service() {
    for signal in HUP QUIT USR1 USR2; do
        # shellcheck disable=SC2064 # Each trap needs its own signal, so that expands now.
        trap "kill -$signal \$service 2> /dev/null || :" $signal
    done
    "$@" &
    service=$!
    # gms signals the service itself, and a second SIGTERM often means "abort". Its last answers still need the address.
    trap is_stopping=yes TERM INT
}

follow_service() {
    if [ -n "$service" ]; then
        kill -0 $service 2> /dev/null || { wait $service; exit; }
    # A service can't bind to an IPv6 address while the kernel looks for a duplicate.
    elif [ -n "$(ip address show dev "$device" to "${address%/*}" -tentative)" ]; then
        start_service "$@"
    else
        tries=$((tries + 1))
        [ $tries -lt 40 ] || refuse "$address is still tentative: check that $device is up, and no other host has the address"
    fi
}

[ $# -ge 2 ] || refuse "name an address and a device, such as 10.0.0.100/24 eth0"
address=$1 device=$2 announcer='' sender='' is_added='' service='' is_stopping='' tries=0
shift 2
[ $# = 0 ] || command -v "$1" > /dev/null || refuse "$1 was not found: name a program after the device, or nothing"
ip link show dev "$device" > /dev/null || refuse "ip can't show $device: name a device of this host"
# An earlier run leaves the address for at most 1 s. A longer one is the host's own, and deleting it would take its routes.
case $(ip address show dev "$device" to "${address%/*}") in
*'valid_lft forever'* | *'valid_lft '[2-9]* | *'valid_lft 1'[0-9]*)
    refuse "$device has ${address%/*} as its own address: name a free one, or remove it from the network's settings"
    ;;
esac
case $address in
*:*)
    # With this, the kernel announces a new address once it has found no duplicate. With nodad it would not.
    notify=/proc/sys/net/ipv6/conf/$device/ndisc_notify
    grep -qsx 1 "$notify" || echo 1 > "$notify" || refuse "$address can't be announced: set $notify to 1"
    # A preferred address would become the source of this host's own connections.
    preferred=0 announce=:
    ;;
*)
    command -v arping > /dev/null || refuse "arping is missing: install iputils-arping"
    # The arping of Debian's package of that name would announce the device's first address.
    case $(arping -h 2>&1) in *Habets*) sender=${address%/*} ;; esac
    preferred=1 announce=announce
    ;;
esac

trap drop EXIT
trap 'drop; exit' TERM INT HUP QUIT USR1 USR2
# These are meant for the service. A reload must neither end the turn nor shorten the wait.
[ $# = 0 ] || trap '' HUP QUIT USR1 USR2
# The last owner may have been killed with the address in place. It then lasts for its lifetime of 1 s, and for up to 1 s
# more, because the kernel looks for expired addresses at most once a second.
pause "${FLOATING_IP_WAIT:-2.5}"
is_added=yes
while :; do
    for quarter in 1 2 3 4; do
        ip address replace "$address" dev "$device" valid_lft 1 preferred_lft $preferred || [ -n "$is_stopping" ]
        if [ $quarter = 1 ]; then
            # Tells all neighbours that the address is here. Some versions take a second, and others return at once.
            $announce &
            announcer=$!
        fi
        [ $# = 0 ] || follow_service "$@"
        # A signal for the service cuts these waits short.
        pause 0.25 || [ $? -gt 128 ]
    done
    wait $announcer || [ $? -gt 128 ] || [ -n "$is_stopping" ]
done
