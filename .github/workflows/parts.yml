# Runs each of a script's PARTS as a job of its own.
name: Parts
on:
  workflow_call:
    inputs:
      script: { type: string, required: true }
      minutes: { type: number, required: true }

env:
  SCRIPT: ${{ inputs.script }}

jobs:
  list:
    runs-on: ubuntu-24.04
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v4
      - id: list
        run: echo "parts=$(sed -n 's/^PARTS=//p' "$SCRIPT" | jq -c 'split(" ")')" >>"$GITHUB_OUTPUT"

  part:
    name: ${{ matrix.part }}
    needs: list
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.list.outputs.parts) }}
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.minutes }}
    # The checks have been tried with the packages of Debian 12. The Java client's build names their versions.
    container:
      image: rust:1.95-bookworm
      # The tests make namespaces, cgroups, loop devices and containers.
      options: --privileged --init
      volumes: [/var/lib/docker]
    env:
      PART: ${{ matrix.part }}
    steps:
      - uses: actions/checkout@v4
        with:
          # The checks against releases build them from the history.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$PWD"
      - run: rustup component add rustfmt clippy
      - uses: Swatinem/rust-cache@v2
        with:
          key: ${{ matrix.part }}
          cache-directories: ~/.cache/gms-ci
      # The runner hands core dumps to a program, where no test can see them.
      - run: echo core >/proc/sys/kernel/core_pattern
      # The tests mount their own folders into containers, which the runner's engine can't see.
      - name: Start a Docker engine
        if: contains(fromJSON('["deploy", "programs", "artifacts", "ordinary"]'), matrix.part)
        run: |
          apt-get update && apt-get install -y --no-install-recommends docker.io
          export DOCKER_HOST=unix:///run/own-docker.sock
          echo "DOCKER_HOST=$DOCKER_HOST" >>"$GITHUB_ENV"
          dockerd --host "$DOCKER_HOST" >/tmp/dockerd.log 2>&1 &
          timeout 60 sh -c 'until docker version; do sleep 1; done'
      - run: '"$SCRIPT" "^$PART"'
