#!/usr/bin/env bash
# Runs a test program as a reader of the README might: as an ordinary user who can't write to the checkout, without
# time zones or ::1, with settings in the environment, and beside three members on the default ports.
# It needs root, and changes only a network and a mount namespace of its own. The gate makes it Cargo's target runner:
#
#   cargo test --workspace --config "target.'cfg(unix)'.runner = ['$PWD/.ci/as-user.sh']"

set -euo pipefail
if [ "${1:-}" != --inside ]; then
    [ "$(id -u)" -eq 0 ] || { echo "$0 needs root, to make namespaces and to change the user" >&2 && exit 2; }
    exec unshare --net --mount "$BASH" "$0" --inside "$@"
fi
shift

checkout=$(realpath "$(dirname "$0")/..")
gms=$(cd "$checkout" && realpath -m "${CARGO_TARGET_DIR:-target}/debug/gms")
[ -x "$gms" ] || { echo "$gms is missing: run cargo test --workspace --no-run" >&2 && exit 2; }
# The kernel ends the members and the test with this script, however that ends.
as_user=(setpriv --reuid=65534 --regid=65534 --clear-groups --pdeathsig=KILL)

# open_folder FOLDER: covers it with one that everybody may enter, and that has the same entries.
open_folder() {
    local entry cover
    cover=$(mktemp -d -p "$covers")
    chmod 755 "$cover"
    for entry in "$1"/*; do
        if [ -L "$entry" ]; then
            cp -P "$entry" "$cover"
            continue
        fi
        if [ -d "$entry" ]; then mkdir "$cover/${entry##*/}"; else : >"$cover/${entry##*/}"; fi
        mount --rbind "$entry" "$cover/${entry##*/}"
    done
    mount --rbind "$cover" "$1"
}

# open_path FOLDER: lets the user reach it, even below /root. Tests have such paths compiled in.
open_path() {
    [ "$1" != / ] || return 0
    open_path "$(dirname "$1")"
    [[ $(stat -c %A "$1") == *r?[xt] ]] || open_folder "$1"
}

start_members() {
    local n attempt
    for n in 0 1 2; do
        "${as_user[@]}" env -i -C / GMS_TRANSPORT=quic "$gms" run --name m$n --bind 127.0.0.1:779$n --http 127.0.0.1:778$n \
            --join 127.0.0.1:7790,127.0.0.1:7791,127.0.0.1:7792 </dev/null >>"$scratch/members.log" 2>&1 &
    done
    for ((attempt = 0; attempt < 3000; attempt++)); do
        (: </dev/tcp/127.0.0.1/7780 </dev/tcp/127.0.0.1/7781 </dev/tcp/127.0.0.1/7782) 2>/dev/null && return
        sleep 0.01
    done
    cat "$scratch/members.log" >&2
    echo "the members on the default ports did not start" >&2
    exit 2
}

# TMPDIR may be closed to the user.
scratch=$(mktemp -d -p /tmp)
chmod 755 "$scratch"
covers=$scratch/covers
mkdir "$covers"
install -d -m 1777 "$scratch/tmp"
# Never remove the covers recursively: the real folders are mounted in them.
trap 'umount --lazy "$covers"; rmdir "$covers"; rm -rf "$scratch"/{tmp,members.log}; rmdir "$scratch"' EXIT
mount -t tmpfs covers "$covers"

shopt -s dotglob nullglob
program=$(realpath "$(command -v "$1")")
IFS=: read -ra libraries <<<"${LD_LIBRARY_PATH:-}"
for folder in "$checkout" "${gms%/*}" "${program%/*}" "${libraries[@]}"; do
    [ ! -d "$folder" ] || open_path "$(realpath "$folder")"
done
# The working directory is still the covered one.
cd "$(pwd -P)"

[ ! -d /usr/share/zoneinfo ] || mount -t tmpfs -o ro no-zones /usr/share/zoneinfo
ip link set lo up
[ ! -d /proc/sys/net/ipv6 ] || echo 1 >/proc/sys/net/ipv6/conf/all/disable_ipv6
start_members

# The kernel's own limits of open files.
"${as_user[@]}" prlimit --nofile=1024:4096 env HOME=/nonexistent USER=nobody LOGNAME=nobody TMPDIR="$scratch/tmp" \
    GMS_TRANSPORT=quic GMS_AT=127.0.0.1:7781 GMS_JSON=true GMS_NAME=mine GMS_MEMBER_TIMEOUT=9s \
    TZ=JST-9 NO_COLOR=1 RUST_LOG=trace "$program" "${@:2}"
