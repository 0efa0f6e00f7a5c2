#!/usr/bin/env bash
# Checks the files in deploy: validates the Kubernetes manifests, and runs deploy/tests on the Docker engine.
# It pulls no image. It makes gms-test-base from this system's release, whose C library fits the program.
#
# Usage: scripts/deploy.sh TOOLS GMS    TOOLS is a folder that keeps Python tools, and GMS is the program.
# Needs mmdebstrap, debhelper and Compose. With GMS_DOCKER=required, a skipped test fails.

set -euo pipefail
tools=$(realpath -m "$1")
GMS_TEST_PROGRAM=$(realpath "$2")
cd "$(dirname "${BASH_SOURCE[0]}")/.."
export GMS_TEST_PROGRAM PIP_DISABLE_PIP_VERSION_CHECK=1 RUFF_NO_CACHE=true

make_base_image() (
    folder=$(mktemp -d)
    trap 'rm -rf "$folder"' EXIT
    # systemd starts only its journal and D-Bus. Its other units would tune the kernel, which belongs to the host.
    mmdebstrap --variant=apt --include=systemd,dbus,tzdata,iproute2 --dpkgopt=force-unsafe-io \
        --customize-hook='find "$1/etc/systemd" "$1/usr/lib/systemd" -path "*.wants/*" \
            ! -name systemd-journald.service ! -name "dbus.*" -delete' \
        --customize-hook='cd "$1/usr" && rm -rf lib/systemd/system-generators/* share/doc/* share/locale/* share/man/*' \
        "$(. /etc/os-release && echo "$VERSION_CODENAME")" "$folder/base.tar"
    docker import "$folder/base.tar" gms-test-base
)

[ -x "$tools/bin/pip" ] || python3 -m venv "$tools"
"$tools/bin/pip" install --quiet ruff==0.17.8 mypy==2.5.0 kubernetes-validate==1.37.0 types-PyYAML
"$tools/bin/ruff" check deploy/tests
"$tools/bin/ruff" format --check deploy/tests
"$tools/bin/mypy" --strict --cache-dir "$tools/cache" deploy/tests
"$tools/bin/kubernetes-validate" --strict deploy/kubernetes/*.yaml

if [ "${GMS_DOCKER:-}" != skip ] && docker version >/dev/null 2>&1; then
    docker image inspect gms-test-base >/dev/null 2>&1 || make_base_image
fi
"$tools/bin/python" -B deploy/tests/run.py
