#!/bin/sh
# Makes the members on its input the servers of an nginx upstream. See docs/guide/several-services.md.
#
# Usage: gms members --watch --serving NAME -- nginx-servers.sh FILE [PARAMETER...]
#
# The upstream includes FILE. Each server there gets the PARAMETERs, such as max_fails=3.
#
# FILE always has the newest list, even if nginx can't load it yet. A reload closes idle connections, so the script
# asks for one only after a change. Until that succeeds the script fails, and the follower runs it again.
# Old workers stay as long as their clients' streams, so set worker_shutdown_timeout in nginx.conf.
#
# Several followers need no lock. Each replaces its own FILE in one step, and nginx reads all files after each signal.
set -eu
case ${1:--} in -*) echo "usage: $0 FILE [PARAMETER...]" >&2; exit 2 ;; esac
file=$1
shift
# A pattern in `include` matches no hidden file.
hidden=$(dirname "$file")/.$(basename "$file")
mark='# gms replaces this file.'

fail() { echo "$file: $*" >&2; exit 1; }

workers() { grep -las '^nginx: worker process' /proc/[0-9]*/cmdline || :; }

# Other hosts choose their names and tags, so only an IP address and a port reach nginx. `input` fails if there is no
# list. nginx refuses an upstream without servers, so an empty list gets one that is down.
servers=$(jq --null-input --raw-output --arg parameters "${*:+ $*}" '[
    input[]
    | if .service_addr // "" | test("\\A([0-9.]+|\\[[0-9a-f:.]+\\]):[1-9][0-9]{0,4}\\z")
      then .service_addr
      else {"skipped for lack of a valid port": .name} | debug | empty end
] | unique | if . == [] then "127.0.0.1:1 down" else .[] end | "server \(.)\($parameters);"')
text=$(printf '%s\n' "$mark" "$servers")

if [ -s "$file" ] && [ "$(head -n 1 "$file")" != "$mark" ]; then
    fail "this script did not write that file: name a new one, and include it in the upstream"
fi
if [ ! -e "$file" ] || [ "$text" != "$(cat "$file")" ]; then
    # This comes first, so that a run that is killed leaves the reload to the next.
    : >"$hidden.pending"
    printf '%s\n' "$text" >"$hidden.new"
    mv "$hidden.new" "$file"
fi

[ -e "$hidden.pending" ] || exit 0
said=$(nginx -t -q 2>&1) || fail "nginx keeps its old servers until nginx -t passes: $said"
old=$(workers)
said=$(nginx -s reload 2>&1) || fail "nginx can't be reloaded, so start it if it is down: $said"
# nginx would not start with a file that a power cut has left empty. A busy disk must not delay the reload.
sync "$file"
# nginx can still refuse the configuration, as for a port that is in use. Only a new worker shows that it did not.
for _ in $(seq 100); do
    if workers | grep -qvxF "$old"; then
        exec rm "$hidden.pending"
    fi
    sleep 0.1
done
fail "nginx has started no new worker, so it keeps its old servers: see its error log"
