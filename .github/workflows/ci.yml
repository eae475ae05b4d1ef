name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

env:
  # Package.swift then asks for exact versions.
  RAFTNODE_PINNED: 1

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    container:
      image: swift:6.3.1-bookworm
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
      - run: .ci/run build compute processes
        if: github.ref_type == 'tag'

  # This job has never run. A release has no files for macOS, so a tag doesn't wait for it.
  macos:
    if: github.ref_type != 'tag'
    runs-on: macos-26
    timeout-minutes: 90
    env:
      # It has Swift 6.3.1.
      DEVELOPER_DIR: /Applications/Xcode_26.4.1.app/Contents/Developer
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Install the README's packages
        run: brew install pkgconf openssl@3 rocksdb
      - name: Build the libraries, these and all that they import
        run: for target in RaftService RaftTesting; do Scripts/build.sh --target "$target"; done
      - name: Run the quick tests
        run: make test
