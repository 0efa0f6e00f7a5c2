#!/bin/sh
# Follows the member list at the address $1 with plain HTTP, and prints each answer.
query=
while :; do
    if list=$(curl --silent --fail --max-time 10 "http://$1/v1/members$query"); then
        printf '%s\n' "$list"
        version=${list#*\"version\":\"}
        query="?after=${version%%\"*}"
    else
        sleep 0.25
    fi
done
