#!/bin/sh
# Builds a program for gms-bench with a client of this checkout, and puts it at OUT/NAME.
# If a toolchain is missing, it prints what to install and exits with 3.
#
# Usage: build.sh go|java|node|idler-go|idler-java|follow-go|follow-java|lockers-gms|lockers-etcd OUT
set -eu
name=$1 out=$(realpath "$2")
cd "$(dirname "$0")"

missing() {
    echo "install $1"
    exit 3
}

build_go() {
    command -v go > /dev/null || missing golang-go
    cd go
    go build -buildvcs=false -o "$out/$name" "$@"
}

# The launcher becomes the program, so that signals reach it.
launcher() {
    printf '#!/bin/sh\nexec %s "$@"\n' "$1" > "$out/$name"
    chmod +x "$out/$name"
}

case $name in
go) build_go ./worker ;;
idler-go) build_go ./idler ;;
follow-go) build_go ./follow ;;
lockers-gms) build_go ./lockers ;;
lockers-etcd)
    # Debian installs Go libraries as a GOPATH.
    export GO111MODULE=off GOPATH=/usr/share/gocode
    [ -d $GOPATH/src/go.etcd.io/etcd/clientv3 ] || missing golang-etcd-server-dev
    build_go -tags etcd ./lockers
    ;;
java | idler-java | follow-java)
    class=Idler
    [ "$name" != java ] || class=Worker
    [ "$name" != follow-java ] || class=Follow
    gson=/usr/share/java/gson.jar
    # Several small JVMs must start quickly on a busy machine.
    small="-XX:+UseSerialGC -XX:TieredStopAtLevel=1 -XX:-UsePerfData"
    javac --release 17 --version > /dev/null 2>&1 && [ -f $gson ] ||
        missing "default-jdk-headless (17 or later) and libgoogle-gson-java"
    javac -Xlint:all -Werror -cp $gson -d "$out/classes" $class.java ../../../clients/java/src/main/java/gms/client/*.java
    launcher "java $small -Xmx32m -cp '$out/classes:$gson' $class"
    ;;
node)
    command -v node > /dev/null || missing nodejs
    # A copy, so that a change in the checkout does not reach a long run.
    cp ../../../clients/node/leader.mjs "$out"
    sed 's|../../../clients/node/|./|' worker.mjs > "$out/worker.mjs"
    launcher "node '$out/worker.mjs'"
    ;;
*)
    echo "there is no program $name" >&2
    exit 2
    ;;
esac
