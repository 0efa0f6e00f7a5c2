name: CI
on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

jobs:
  gate:
    uses: ./.github/workflows/parts.yml
    with:
      script: .ci/run
      minutes: 40

  macos:
    runs-on: macos-15
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install 1.100 --profile minimal && rustup default 1.100
      - uses: Swatinem/rust-cache@v2
      - run: cargo run --locked -- demo
      - run: target/debug/gms demo --transport quic
      - run: target/debug/gms simulate
