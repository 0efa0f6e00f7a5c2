# The system packages that the checks need. They have been tried with those of Debian 12.

# install_packages [PROGRAM:PACKAGE…]: as root, installs the missing ones, and these too. Another user skips the
# checks that need them.
install_packages() {
    local missing=() each
    is_root || return 0
    for each in ip:iproute2 nft:nftables chromedriver:chromium-driver arping:iputils-arping curl:curl jq:jq \
        keepalived:keepalived haproxy:haproxy nginx:nginx node:nodejs openssl:openssl go:golang-go c++:g++ \
        javac:default-jdk-headless pkill:procps mkfs.ext4:e2fsprogs socat:socat strace:strace unshare:util-linux \
        dh:debhelper mmdebstrap:mmdebstrap runsc:runsc "$@"; do
        command -v "${each%:*}" >/dev/null || missing+=("${each#*:}")
    done
    # Maven takes its plugins and libraries from these, and downloads nothing.
    for each in maven libgoogle-gson-java junit5 libsurefire-java libmaven-{compiler,jar,resources}-plugin-java; do
        dpkg-query -W -f '${Status}' "$each" 2>/dev/null | grep -q 'ok installed' || ! command -v apt-get >/dev/null ||
            missing+=("$each")
    done
    has_python || missing+=(python3-venv)
    compgen -G '/usr/lib*/faketime' >/dev/null || compgen -G '/usr/lib/*/faketime' >/dev/null || missing+=(libfaketime)
    if has_docker; then
        docker compose version >/dev/null 2>&1 || command -v docker-compose >/dev/null || missing+=(docker-compose)
    fi
    [ "${#missing[@]}" -gt 0 ] || return 0
    command -v apt-get >/dev/null || fail "missing, and no apt-get to install it: ${missing[*]}"
    step 15m "install ${#missing[@]} system packages" env DEBIAN_FRONTEND=noninteractive \
        sh -c "apt-get update && apt-get install -y --no-install-recommends ${missing[*]}"
}

# install_promtool: puts it into PATH. Installing its package would start a server, so that is only unpacked.
install_promtool() {
    local unpacked
    unpacked=$cache/promtool-$(. /etc/os-release && echo "$ID-${VERSION_ID:-}")
    PATH=$PATH:$unpacked/bin
    if ! command -v promtool >/dev/null && is_root && command -v apt-get >/dev/null; then
        step 5m "install promtool" sh -ec 'mkdir -p "$0/prometheus" && cd "$0/prometheus" && apt-get update
            apt-get download promtool || apt-get download prometheus
            dpkg -x ./*.deb .
            install -D usr/bin/promtool "$0/bin/promtool"
            rm -r "$0/prometheus"' "$unpacked"
    fi
}

# unpack PACKAGE PROGRAM: sets $unpacked to a folder with Debian's package. Installing it would start a service.
unpack() {
    unpacked=$cache/$1-$(. /etc/os-release && echo "$ID-${VERSION_ID:-}")
    [ -x "$unpacked/$2" ] || step 5m "install $1, unpacked" sh -ec 'mkdir -p "$0" && cd "$0"
        apt-get download "$1" || { apt-get update && apt-get download "$1"; }
        dpkg -x ./*.deb . && rm ./*.deb' "$unpacked" "$1"
}

# install_serf: puts it into PATH.
install_serf() {
    local unpacked
    # Downloading a package needs no root.
    if ! command -v serf >/dev/null && command -v apt-get >/dev/null; then
        unpack serf usr/bin/serf
        PATH=$PATH:$unpacked/usr/bin
    fi
}
