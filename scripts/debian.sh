#!/usr/bin/env bash
# A second system for the README's commands: a minimal Debian 13 that has only Rust and a C compiler.
#
#   scripts/debian.sh ROOT make           makes it in the folder ROOT, with a fresh clone of the last commit
#   scripts/debian.sh ROOT run COMMAND…   runs the command in that clone, as an ordinary user without a network
#
# It needs root and mmdebstrap. The toolchain is this host's, and the crates come from its cache.

set -euo pipefail
root=$(realpath -m "${1:?name a folder for the system}")
script=$(realpath "${BASH_SOURCE[0]}")
cd "$(dirname "$script")/.."
home=/home/reader
clone="$home/my projects/gms"

make_system() {
    # Only a system that this script made is replaced. mmdebstrap refuses any other folder that has files.
    [ ! -e "$root/.gms-debian" ] || rm -rf --one-file-system "$root"
    mkdir -p "$root"
    mmdebstrap --variant=essential --include=gcc,libc6-dev --dpkgopt=force-unsafe-io \
        --setup-hook='touch "$1/.gms-debian"' trixie "$root"
    # An installer or a container engine would write these.
    echo "127.0.0.1 localhost" >"$root/etc/hosts"
    echo "reader:*:1000:1000::$home:/bin/bash" >>"$root/etc/passwd"
    echo "reader:x:1000:" >>"$root/etc/group"

    mkdir -p "$root$home/.cargo" "$root/opt/rust"
    git clone --quiet --no-hardlinks . "$root$clone"
    cargo vendor --quiet --locked --respect-source-config --manifest-path "$root$clone/Cargo.toml" "$root/opt/crates"
    printf '%s\n' 'source.crates-io.replace-with = "copy"' 'source.copy.directory = "/opt/crates"' \
        >"$root$home/.cargo/config.toml"
    chown -R 1000:1000 "$root$home" "$root/opt/crates"
}

# The mounts end with the namespaces, and so do all processes.
enter() {
    mount --bind -o ro "$(rustc --print sysroot)" "$root/opt/rust"
    mount -t proc proc "$root/proc"
    mount -t sysfs -o ro sysfs "$root/sys"
    mount --rbind /dev "$root/dev"
    ip link set lo up
    # This shell stays as process 1, to reap orphans.
    chroot --userspec=1000:1000 "$root" env -i -C "$clone" HOME=$home USER=reader PATH=/opt/rust/bin:/usr/bin:/bin "$@"
}

case ${2:-} in
make) make_system ;;
run) exec unshare --net --mount --pid --fork --kill-child "$BASH" "$script" "$root" enter "${@:3}" ;;
enter) enter "${@:3}" ;;
*) echo "usage: scripts/debian.sh ROOT make, or scripts/debian.sh ROOT run COMMAND…" >&2 && exit 2 ;;
esac
