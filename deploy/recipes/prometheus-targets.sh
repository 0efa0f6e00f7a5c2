#!/bin/sh
# Writes the members on its input as targets for Prometheus's file discovery. See docs/guide/members.md.
#
# Usage: gms members --watch -- prometheus-targets.sh PORT FILE
set -eu
[ $# -eq 2 ] || { echo "usage: $0 PORT FILE" >&2; exit 2; }

# The prefix keeps a tag from setting a label such as __address__. `input` fails if there is no list.
jq --null-input --argjson port "$1" 'input | map({
    targets: [.addr | sub("[0-9]+$"; "\($port)")],
    labels: ({member: .name} + (.tags | with_entries(.key |= "__meta_gms_tag_" + gsub("[^A-Za-z0-9]"; "_"))))
})' >"$2.new"
# Prometheus must never read half a file.
mv "$2.new" "$2"
