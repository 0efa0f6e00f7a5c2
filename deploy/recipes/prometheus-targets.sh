#!/bin/sh
# Writes the hosts of the members on its input as targets for Prometheus's file discovery. See docs/guide/members.md.
#
# Usage: gms members --watch -- prometheus-targets.sh PORT FILE
set -eu
[ $# -eq 2 ] || { echo "usage: $0 PORT FILE" >&2; exit 2; }

# The prefix keeps a tag from setting a label such as __address__. `input` fails if there is no list.
# A host has one exporter, however many members it runs. Where their labels differ, commas join the values.
jq --null-input --argjson port "$1" 'input | map({
    target: (.addr | sub("[0-9]+$"; "\($port)")),
    labels: ({member: .name} + (.tags | with_entries(.key |= "__meta_gms_tag_" + gsub("[^A-Za-z0-9]"; "_"))))
}) | group_by(.target) | map({
    targets: [.[0].target],
    labels: (map(.labels | to_entries[]) | group_by(.key)
        | map({key: .[0].key, value: (map(.value) | unique | join(","))}) | from_entries)
})' >"$2.new"
# Prometheus must never read half a file.
mv "$2.new" "$2"
