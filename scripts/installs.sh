#!/usr/bin/env bash
# Installs gms outside the checkout in each way that users can, and runs `gms demo` after each. It checks the last
# commit. The builds are unoptimised and share one target folder, so the dependencies compile once.
#
# Usage: scripts/installs.sh    Needs git and debhelper.

set -euo pipefail
checkout=$(realpath "$(dirname "${BASH_SOURCE[0]}")/..")
CARGO_TARGET_DIR=$(realpath -m "${CARGO_TARGET_DIR:-$checkout/target}")
export CARGO_TARGET_DIR CARGO_PROFILE_DEV_DEBUG=false
outside=$(mktemp -d)
trap 'rm -rf "$outside"' EXIT
cd "$outside"

git clone --quiet "$checkout" source
cargo install --debug --root git --locked --git "file://$outside/source" gms-cli

DEB_PROGRAM=git/bin/gms source/scripts/deb.sh gms.deb
dpkg-deb --extract gms.deb debian

cargo package --manifest-path source/Cargo.toml --target-dir packed --workspace \
    --exclude gms-bench --exclude gms-trials --exclude 'gms-lab*' --no-verify --locked
# The packages name each other by version. These patches stand in for the registry.
echo '[patch.crates-io]' >patches.toml
for crate in packed/package/*.crate; do
    name=$(basename "${crate%-[0-9]*}")
    mkdir -p "unpacked/$name"
    tar -xmf "$crate" -C "unpacked/$name" --strip-components=1
    echo "$name = { path = '$outside/unpacked/$name' }" >>patches.toml
done
rm -rf source
cargo install --debug --root crates --locked --path unpacked/gms-cli --config "$outside/patches.toml"
rm -rf unpacked

for root in git debian/usr crates; do
    "$root/bin/gms" demo
    echo "ok: gms demo from $root"
done
