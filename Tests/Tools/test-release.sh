#!/bin/bash
# Checks that need a release build: replication allocates no memory, and simulated clusters break no rule.
# The seeds are fixed, so that differences come from code changes. `make
# simulate` tries new seeds, and `raftsim explore requests` tries all plans.
set -euo pipefail
cd "$(dirname "$0")/../.."

case "${1:-}" in
  build)
    for product in "${@:2}"; do Scripts/build.sh --configuration release --product "$product"; done
    ;;
  allocations)
    Scripts/build.sh --package-path Benchmarks --configuration release --product bench-core
    Benchmarks/.build/release/bench-core --check
    ;;
  simulations)
    BUILT=1 Tests/Tools/simulate.sh 0
    for plan in lost-frame copied-batch late-batch failover deposed-reader deadline slow-disk snapshot removal fork; do
      .build/release/raftsim explore $plan
    done
    ;;
  *)
    echo "usage: $0 build PRODUCT... | allocations | simulations" >&2
    exit 64
    ;;
esac
