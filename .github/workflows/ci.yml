name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    container:
      image: swift:6.3-bookworm
      # Tests create network namespaces and mounts, and wait for orphaned processes to be reaped.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          # Earlier releases are built from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/prepare
      - run: .ci/run
