#!/bin/sh
# Makes the members on its input the servers of an HAProxy backend. See docs/guide/members.md.
#
# Usage: gms members --watch -- haproxy-servers.sh BACKEND FILE SOCKET
# SOCKET is HAProxy's admin socket. FILE gets the backend's section, for HAProxy's next start or reload.
set -euf
[ $# -eq 3 ] || { echo "usage: $0 BACKEND FILE SOCKET" >&2; exit 2; }
backend=$1 file=$2 socket=$3
export LC_ALL=C

# Other hosts choose their names and tags, so only an IP address and a checked port reach HAProxy.
# `input` fails if there is no list.
wanted=$(jq --null-input --raw-output '[
    input[]
    | if .tags.port // "" | test("\\A[1-9][0-9]{0,4}\\z") and tonumber < 65536
      then (.addr | sub("[0-9]+$"; "") | gsub("[\\[\\]]"; "")) + .tags.port
      else {"skipped for lack of a valid tag port": .name} | debug | empty end
] | unique[]')

{
    echo "backend $backend"
    for server in $wanted; do echo "    server $server $server"; done
} >"$file.new"
mv "$file.new" "$file"

# Sends the commands on its input over one connection. Unlike a reload, that closes no client's connection.
ask() { { echo prompt; cat; echo quit; } | socat -t 5 -T 5 - "UNIX-CONNECT:$socket"; }
# servers STATE: lists the servers whose state matches. State 2 means running.
servers() {
    table=$(echo "show servers state $backend" | ask)
    echo "$table" | awk -v backend="$backend" -v state="$1" '$2 == backend && $6 ~ state { print $4 }' | sort
}

present=$(servers .)
# Add first, so that the backend is never empty in between.
answers=$({
    for server in $wanted; do
        # HAProxy logs an alert for a server that is added twice.
        echo "$present" | grep -qxF "$server" || echo "add server $backend/$server $server"
        echo "enable server $backend/$server"
    done
    # A server with open connections stays disabled, and a later run deletes it.
    for server in $(echo "$present" | grep -vxF "$wanted"); do
        printf '%s\n' "disable server $backend/$server" "del server $backend/$server"
    done
} | ask)

running=$(servers 2)
[ "$running" = "$wanted" ] || { echo "HAProxy did not take the servers of $backend: $answers" >&2; exit 1; }
