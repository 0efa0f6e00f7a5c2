#!/usr/bin/env bash
# Builds the files of a release for this machine's architecture: the program, the Debian package that holds it, the
# Python wheel and SHA256SUMS. Needs Rust, debhelper, and Python with venv.
#
# Usage: scripts/release.sh [FOLDER]    FOLDER is target/dist by default, and must be empty or new.
# RELEASE_TAG names the tag, such as v1.2.3. The default is each tag of this commit.

set -euo pipefail
# A static program would load the host's modules for names into a C library of another version. So it is linked to
# the oldest glibc that Rust supports: docs/releasing.md.
glibc=2.17

fail() { echo "$*" >&2 && exit 1; }

out=${1:+$(realpath -m "$1")}
cd "$(dirname "${BASH_SOURCE[0]}")/.."
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
out=${out:-$target/dist}

# version_in FILE PATTERN: the first version that follows the pattern.
version_in() { sed -nE "s|$2([0-9]+\.[0-9]+\.[0-9A-Za-z.+-]+).*|\1|p" "$1" | head -1; }
expect_version() {
    local found
    found=$(version_in "$@")
    [ "$found" = "$version" ] || fail "$1 has version ${found:-none}, but Cargo.toml has $version: make them agree"
}

version=$(version_in Cargo.toml '^version = "')
expect_version CHANGELOG.md '^## '
expect_version clients/python/pyproject.toml '^version = "'
expect_version deploy/helm/gms/Chart.yaml '^version: '
for file in deploy/{helm/gms/values,kubernetes/*,replicas/kubernetes,sidecars/*}.yaml; do
    expect_version "$file" '^ *image: gms:'
done
expect_version clients/go/client.go '^const Version = "'
expect_version clients/java/pom.xml '^  <version>'
for tag in ${RELEASE_TAG:-$(git tag --points-at HEAD --list 'v[0-9]*' 2>/dev/null)}; do
    [ "$tag" = "v$version" ] || fail "the tag is $tag, but the version is $version: tag this commit v$version"
done
[ -z "$(ls -A "$out" 2>/dev/null)" ] || fail "$out is not empty: remove it, or name another folder"
command -v dh >/dev/null || fail "debhelper is missing: apt-get install debhelper"

# Zig is the linker, because it knows the symbols of each old glibc.
tools=$target/release-tools
[ -x "$tools/bin/pip" ] || python3 -m venv "$tools"
export PATH=$tools/bin:$PATH PIP_DISABLE_PIP_VERSION_CHECK=1
pip install --quiet cargo-zigbuild==0.25.1 ziglang==0.17.1

triple=$(rustc --print host-tuple)
# Fat LTO makes the program a little faster and smaller. It adds minutes to each link, so `--release` alone has thin LTO.
CARGO_PROFILE_RELEASE_LTO=fat cargo zigbuild --release --locked -p gms-cli --target "$triple.$glibc" --target-dir "$target"
program=$target/$triple/release/gms
newest=$(objdump -T "$program" | grep -o 'GLIBC_[0-9.]*' | sort -V | tail -1)
dpkg --compare-versions "${newest#GLIBC_}" le $glibc || fail "the program needs $newest instead of glibc $glibc"

# The folder gets all files or none.
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)}
export SOURCE_DATE_EPOCH
install "$program" "$stage/gms-$version-$(uname -m)-linux"
DEB_GLIBC=$glibc DEB_PROGRAM=$program scripts/deb.sh "$stage/gms_${version}_$(dpkg --print-architecture).deb"
pip wheel --quiet --no-deps --wheel-dir "$stage" clients/python/
(cd "$stage" && sha256sum gms* >SHA256SUMS)
mkdir -p "$out"
mv "$stage"/* "$out"
echo "wrote $out:"
cat "$out/SHA256SUMS"
