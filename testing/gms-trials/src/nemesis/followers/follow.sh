#!/bin/sh
# Follows the member list at the address $1 with plain HTTP, and prints each answer.
# With a second argument, it follows the serving list.
route=members query=
[ $# -eq 1 ] || route=serving
while :; do
    if list=$(curl --silent --fail --max-time 10 "http://$1/v1/$route$query"); then
        printf '%s\n' "$list"
        version=${list#*\"version\":\"}
        query="?after=${version%%\"*}"
        cluster=${list#*\"cluster_id\":\"}
        [ $# -eq 1 ] || query="$query&stale_of=${cluster%%\"*}"
    else
        sleep 0.25
    fi
done
