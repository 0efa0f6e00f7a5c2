name: Release
on:
  push:
    tags: ["v[0-9]*"]

jobs:
  gate:
    uses: ./.github/workflows/ci.yml

  build:
    needs: gate
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    container: debian:12
    timeout-minutes: 60
    steps:
      # Without git, the checkout would have no commit for `gms --version`.
      - run: |
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates curl git gcc libc6-dev debhelper python3-venv
      - uses: actions/checkout@v4
      # The runner's user owns the folder, and the container runs as root.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: dtolnay/rust-toolchain@master
        with:
          toolchain: "1.100"
      - run: scripts/release.sh dist
        env:
          RELEASE_TAG: ${{ github.ref_name }}
      - run: install dist/gms-*-linux gms && ./gms demo
      - run: apt-get install -y --no-install-recommends ./dist/gms_*.deb && /usr/bin/gms demo
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.runner }}
          path: dist

  draft:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          path: built
      # Both builds have the wheel and a list of checksums. The release gets one of each.
      - run: |
          mkdir dist
          for build in built/*; do
              (cd "$build" && sha256sum --check SHA256SUMS)
              cp "$build"/gms* dist
          done
          cd dist && sha256sum gms* >SHA256SUMS
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See CHANGELOG.md." dist/*
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
