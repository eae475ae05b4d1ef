name: Prepare
description: Adds what .ci/run and make need to Swift's Debian image
runs:
  using: composite
  steps:
    - run: apt-get update && apt-get install --yes --no-install-recommends make procps
      shell: bash
    # The checkout belongs to the runner's user, and the container runs as root.
    - run: git config --global --add safe.directory '*'
      shell: bash
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
        micromamba-binary-path: /usr/local/bin/micromamba
