name: Release

on:
  push:
    tags: ["[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

env:
  # Package.swift then asks for exact versions.
  RAFTNODE_PINNED: 1

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

  dist:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    container:
      # This release of Debian decides which glibc the tarball needs.
      image: swift:6.3.1-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/prepare
      - run: make test-dist
      - name: Check that the tag is the executable's version
        run: ls ".build/dist/raftnode-$GITHUB_REF_NAME.tgz"
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.runner }}
          path: .build/dist/raftnode*
          include-hidden-files: true
          if-no-files-found: error

  publish:
    needs: [ci, dist]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v5
        with:
          path: built
      # Both architectures bring the chart, so one copy replaces the other, and the checksums are computed again.
      - run: |
          for file in built/*/*; do cp "$file" .; done
          sha256sum raftnode* >SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --verify-tag --title "raftnode $GITHUB_REF_NAME" \
            --notes "See CHANGELOG.md and Docs/operating/install.md." raftnode* SHA256SUMS
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
