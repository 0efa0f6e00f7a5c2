#!/usr/bin/env bash
# Builds the Debian package for this machine's architecture and the program's C library. Needs debhelper.
#
# Usage: scripts/deb.sh [FILE]    FILE is gms.deb by default.
# DEB_PROGRAM names a program that is built already, and DEB_VERSION sets the package's version.
# DEB_GLIBC names the version of glibc that this program needs, if that is older than this system's.

set -euo pipefail
command -v dh >/dev/null || { echo "debhelper is missing: apt-get install debhelper" >&2 && exit 1; }
out=$(realpath "${1:-gms.deb}")
program=${DEB_PROGRAM:+$(realpath -e "$DEB_PROGRAM")}
cd "$(dirname "${BASH_SOURCE[0]}")/.."
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT

if [ -z "$program" ]; then
    target=${CARGO_TARGET_DIR:-target}
    cargo build --release --locked -p gms-cli --target-dir "$target"
    program=$target/release/gms
fi
# With the time of the commit in the version, apt takes a later commit for an upgrade.
time=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)}
version=${DEB_VERSION:-$("$program" --version | awk '{print $2; exit}')+$(date -ud "@$time" +%Y%m%d%H%M%S)}

install -D "$program" "$stage/gms/gms"
cp -r deploy/recipes "$stage/gms"
debian=$stage/gms/debian
cp -r deploy/debian "$debian"
cp -r deploy/systemd "$stage/gms"
cp deploy/systemd/gms.sysusers "$debian"
{
    printf 'At your choice, under /usr/share/common-licenses/Apache-2.0 or this license:\n\n'
    cat LICENSE-MIT
} >"$debian/copyright"
cat >"$debian/changelog" <<EOF
gms ($version) unstable; urgency=medium

  * See CHANGELOG.md in the source.

 -- $(sed -n 's/^Maintainer: //p' "$debian/control")  $(date -uRd "@$time")
EOF

(cd "$stage/gms" && DEB_RULES_REQUIRES_ROOT=no debian/rules binary)
mv "$stage"/gms_*.deb "$out"
echo "wrote $out"
