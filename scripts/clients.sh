#!/usr/bin/env bash
# Checks the clients as users get them. It lints, builds and tests each outside the checkout, and builds its README's
# example. Then all of them go through the conformance suite, with their examples.
#
# Usage: scripts/clients.sh TOOLS GMS [WORD]    TOOLS is a folder that keeps linters and caches, and GMS is the program.
# With WORD, it runs only the conformance cases with that in their names, and leaves out Python's own tests.
# GMS_RELEASED is the program of the last release.
# GMS_TEST_REQUIRE lists what must not be skipped, separated by commas:
# go, java, node, released, openssl, pidfd, gunicorn, haproxy, namespaces and accounts.

set -euo pipefail
[[ $# == [23] ]] || { echo "usage: scripts/clients.sh TOOLS GMS [WORD]" >&2; exit 2; }
word=${3:-}
tools=$(realpath -m "$1")
GMS_TEST_PROGRAM=$(realpath "$2")
[ -z "${GMS_RELEASED:-}" ] || GMS_RELEASED=$(realpath "$GMS_RELEASED")
root=$(realpath "$(dirname "${BASH_SOURCE[0]}")/..")
suite=$root/clients/conformance
export GMS_TEST_PROGRAM PYTHONDONTWRITEBYTECODE=1 PIP_DISABLE_PIP_VERSION_CHECK=1 RUFF_NO_CACHE=true
export GOCACHE=$tools/go GOPROXY=off GOTOOLCHAIN=local GOFLAGS=-buildvcs=false
# Each JVM here lives for seconds, and these flags make that cheaper.
jvm=(-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData)
export MAVEN_OPTS="${jvm[*]} ${MAVEN_OPTS:-}"
unset PYTHONPATH

outside=$(mktemp -d)
trap 'rm -rf "$outside"' EXIT
cd "$outside"
python=$outside/venv/bin/python
passed=0 failed=0

# check FUNCTION: runs it in a new folder. It counts as the tests that its last line reports, or else as one.
check() {
    local begun=$SECONDS log=$outside/$1.log
    mkdir "$1"
    # In a condition, bash would ignore -e inside the function.
    set +e
    (set -e; cd "$1"; "$1") >"$log" 2>&1
    status=$?
    set -e
    local good=$((status == 0)) bad=$((status != 0))
    if [[ $(tail -n 1 "$log") =~ ^([0-9]+)\ passed,\ ([0-9]+)\ failed$ ]]; then
        good=${BASH_REMATCH[1]} bad=$((BASH_REMATCH[2] > 0 ? BASH_REMATCH[2] : bad))
    fi
    passed=$((passed + good)) failed=$((failed + bad))
    if [ "$status" -eq 0 ]; then
        grep -E '^skipped | is exempt from |do not apply$|none abandoned$|^[a-z]+: [0-9]+ passed' "$log" || true
        printf 'ok   %-16s %4d s\n' "$1" $((SECONDS - begun))
    else
        cat "$log"
        printf 'FAIL %-16s %4d s\n' "$1" $((SECONDS - begun))
    fi
}

# have LANGUAGE WHAT: says so if the function has_LANGUAGE fails.
have() {
    "has_$1" >/dev/null 2>&1 && return
    if [[ ,${GMS_TEST_REQUIRE:-}, == *,$1,* ]]; then
        echo "FAIL $1: needs $2"
        ((failed += 1))
    else
        echo "skipped $1: needs $2"
    fi
    return 1
}

has_node() { node -e 'process.exit(parseInt(process.versions.node) < 18 ? 1 : 0)'; }
has_go() { command -v go && command -v gofmt && command -v cc; }
has_java() { command -v mvn && javac --release 17 --version && [ -d /usr/share/maven-repo/com/google/code/gson ]; }

# example LANGUAGE [PAGE]: prints the example in that client's README, or on that page.
example() { sed -n "/^\`\`\`$1\$/,/^\`\`\`\$/{/^\`\`\`/!p}" "$root/${2:-clients/$1/README.md}"; }

python_lints() {
    [ -x "$tools/bin/pip" ] || python3 -m venv "$tools"
    "$tools/bin/pip" install --quiet ruff==0.17.8 mypy==2.5.0
    cd "$root"
    "$tools/bin/ruff" check clients testing/gms-trials
    "$tools/bin/ruff" format --check clients/python/src clients/python/tests "$suite"/{*.py,adapters,cases}
    "$tools/bin/mypy" --strict --cache-dir "$tools/cache" clients/python/src "$suite"/{*.py,adapters/*.py} \
        testing/gms-trials/src/measurements/clients/{idle,idler,repeat}.py
}

python_wheel() {
    python3 -m venv "$outside/venv"
    "$python" -m pip wheel --quiet --no-deps "$root/clients/python"
    "$python" -m pip install --quiet gms_client-*.whl gunicorn==27.0.1
    # This fails if the wheel does not offer its types.
    "$tools/bin/mypy" --strict --cache-dir "$tools/cache" --python-executable "$python" -c 'import gms_client'
    example python >main.py
}

python_tests() { "$python" "$root/clients/python/tests/run.py"; }

go_module() {
    cp -r "$root/clients/go" module
    (
        cd module
        # It lists what is wrong, but exits with 0.
        gofmt -l . | (! grep .)
        go vet ./...
        go test -race ./...
        go build -race -o ../adapter ./internal/adapter
    )
    (
        cd "$root/testing/gms-trials/workers/go"
        gofmt -l . | (! grep .)
        go vet ./...
    )
    mkdir example && cd example
    example go >main.go
    go mod init example
    go mod edit -require gms.invalid/gms@v0.3.0 -replace gms.invalid/gms=../module
    go build
}

java_library() {
    cp -r "$root/clients/java" source
    (cd source && rm -rf target && mvn -B -q -s debian.xml -Dmaven.repo.local="$PWD/../repository" package)
    cp source/target/gms-client-*.jar client.jar
    example java >Example.java
    javac "${jvm[@]/#/-J}" -Xlint:all -Werror -XDstringConcat=inline -cp "$jars" -d . \
        "$suite/adapters/Adapter.java" "$root"/testing/gms-trials/workers/{Idler,Follow}.java Example.java
}

conformance() { python3 "$suite/run.py" -k "$word" mutants "${adapters[@]}" "${examples[@]}"; }

# The race detector writes one file for each process that had a race.
go_races() { ! grep -r . "$outside/races"; }

adapters=(rust) examples=()
check python_lints
check python_wheel
if [ "$status" -eq 0 ]; then
    [ -n "$word" ] || check python_tests
    adapters+=("python=${python@Q} ${suite@Q}/adapters/python.py")
    examples+=("--example=python=${python@Q} -u ${outside@Q}/python_wheel/main.py")
fi
if have node "Node.js 18"; then
    cp "$root/clients/node/leader.mjs" .
    example js docs/guide/languages.md >main.mjs
    adapters+=(node)
    examples+=("--example=node=node ${outside@Q}/main.mjs")
fi
if have go "Go, and a C compiler for the race detector"; then
    check go_module
    mkdir races
    export GORACE=log_path=$outside/races/report
    [ "$status" -ne 0 ] || adapters+=("go=${outside@Q}/go_module/adapter")
    examples+=("--example=go=${outside@Q}/go_module/example/example")
fi
if have java "the Debian packages in clients/java/README.md"; then
    jars=$outside/java_library/client.jar:/usr/share/java/gson.jar
    check java_library
    java="java ${jvm[*]}"
    [ "$status" -ne 0 ] || adapters+=("java=$java -cp ${jars@Q}:${outside@Q}/java_library Adapter")
    examples+=("--example=java=$java -cp ${jars@Q}:${outside@Q}/java_library Example")
fi
check conformance
[ ! -d races ] || check go_races

echo "$passed passed, $failed failed"
[ "$failed" -eq 0 ]
