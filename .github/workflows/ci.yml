name: CI

on:
  pull_request:
  push:
    branches: [main]
    tags: ["v*"]
  schedule:
    - cron: "23 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    if: github.event_name == 'pull_request' || github.event_name == 'push'
    runs-on: ubuntu-latest
    timeout-minutes: 90
    # scripts/deps installs Debian 12's packages. The tests need root, cgroups and namespaces, and overlays can't be made on an overlay.
    container: &debian
      image: python:3.15-bookworm
      options: --privileged --init --cgroupns=host --volume /tmp --volume /var/tmp
    steps:
      - &checkout
        uses: actions/checkout@v7
        with:
          fetch-depth: 0 # tests and linters compare with earlier commits
          persist-credentials: false
      - uses: ./.github/actions/tools
      - run: .ci/run

  list-parts:
    if: &nightly github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - id: list
        shell: bash
        run: make -s test-all PART=list | awk '{ print $1 }' | jq -Rnr '"parts=\([inputs])"' >>"$GITHUB_OUTPUT"

  part:
    needs: list-parts
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.list-parts.outputs.parts) }}
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container: *debian
    steps:
      - *checkout
      - uses: ./.github/actions/tools
      - run: make test-all
        env:
          PART: ${{ matrix.part }}

  vulncheck:
    if: *nightly
    runs-on: ubuntu-latest
    container: *debian
    steps:
      - *checkout
      - uses: ./.github/actions/tools
      - run: make vulncheck

  packages:
    if: github.ref_type == 'tag'
    needs: test
    runs-on: ubuntu-latest
    container: *debian
    steps:
      - *checkout
      - uses: ./.github/actions/tools
      - run: scripts/deps gcc-aarch64-linux-gnu libc6-dev-arm64-cross
      - run: make packages
      - run: make packages GOARCH=arm64
      - run: sha256sum --check SHA256SUMS
        working-directory: dist
      - uses: actions/upload-artifact@v7
        with:
          name: packages
          path: dist/
          if-no-files-found: error
