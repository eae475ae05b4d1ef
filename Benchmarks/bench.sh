#!/bin/bash
# Builds what a benchmark needs, and runs it. Arguments: NAME [ARGUMENT...]. Docs/internals/profiling.md lists the names.
set -euo pipefail
cd "$(dirname "$0")/.."

name=$1
shift
raftnode=.build/release/raftnode

build() { for product in "$@"; do Scripts/build.sh --configuration release --product "$product"; done; }

# The previous release.
old_commit=$(Scripts/python.sh -c 'from harness.releases import COMMITS, PREVIOUS; print(COMMITS[PREVIOUS])')

case $name in
  peers)
    Scripts/prerequisites.sh python3
    [[ " $*" == *" --raftnode"[\ =]* ]] || build raftnode raftbench-codable
    if [[ " $*" != *" --old"[\ =]* ]]; then
      old=$(Benchmarks/build-commit.sh $old_commit raftnode raftbench-codable)
      set -- --old "$old/raftnode" "$@"
    fi
    python3 Benchmarks/compare/compare.py "$@"
    ;;
  costs)
    Scripts/prerequisites.sh python3 valgrind cc=gcc
    [[ " $*" == *" --raftnode"[\ =]* ]] || build raftnode
    [[ " $*" == *" --library"[\ =]* ]] || Scripts/build.sh --package-path Benchmarks --configuration release --product bench-library
    Scripts/python.sh -m Benchmarks.costs "$@"
    ;;
  sizes | sweep)
    Scripts/prerequisites.sh python3 redis-server redis-cli=redis-tools cc=gcc
    [[ " $*" == *" --raftnode"[\ =]* ]] || build raftnode
    Scripts/python.sh -m "Benchmarks.$name" "$@"
    ;;
  scripts)
    Scripts/prerequisites.sh python3 redis-server
    [[ " $*" == *" --raftnode"[\ =]* ]] || build raftnode
    Scripts/python.sh -m Benchmarks.sweep.scripts "$@"
    ;;
  workloads)
    Scripts/prerequisites.sh python3 redis-server redis-cli=redis-tools valgrind cc=gcc
    [[ " $*" == *" --raftnode"[\ =]* ]] || build raftnode
    Scripts/python.sh -m Benchmarks.workloads "$@"
    ;;
  distance)
    Scripts/prerequisites.sh python3
    [[ " $*" == *" --raftnode"[\ =]* ]] || build raftnode
    Scripts/python.sh Benchmarks/compare/distance.py "$@"
    ;;
  core)
    Scripts/prerequisites.sh
    Scripts/build.sh --package-path Benchmarks --configuration release --product bench-core
    SWIFT_VERSION_LINE=$(swift --version 2>/dev/null | sed -n 1p) Benchmarks/.build/release/bench-core "$@"
    ;;
  libraries)
    Scripts/prerequisites.sh python3 cc=gcc go=golang-go libraft-dev libuv1-dev golang-github-hashicorp-raft{,-boltdb}-dev
    [[ " $*" == *" --program"[\ =]* ]] || Scripts/build.sh --package-path Benchmarks --configuration release --product bench-library
    python3 -m Benchmarks.libraries "$@"
    ;;
  tables | service)
    Scripts/prerequisites.sh
    Scripts/build.sh --package-path Benchmarks --configuration release --product "bench-$name"
    "Benchmarks/.build/release/bench-$name" "$@"
    ;;
  store)
    Scripts/prerequisites.sh
    build raftnode raftbench-store
    .build/release/raftbench-store "$@"
    ;;
  codable | sketches)
    Scripts/prerequisites.sh
    build "raftbench-$name"
    ".build/release/raftbench-$name" "$@"
    ;;
  backup | verify)
    Scripts/prerequisites.sh python3
    [[ " $*" == *" --raftnode"[\ =]* ]] || build raftnode
    if [ "$name" = backup ]; then set -- log "$@"; fi
    Scripts/python.sh Benchmarks/bench-background.py "$name" "$@"
    ;;
  sites)
    Scripts/prerequisites.sh python3 sidekiq=ruby-sidekiq
    build raftnode
    Scripts/python.sh Benchmarks/bench-sites.py $raftnode "$@"
    ;;
  failover | split | snapshots | documents | http)
    Scripts/prerequisites.sh python3
    build raftnode
    Scripts/python.sh "Benchmarks/bench-$name.py" $raftnode "$@"
    ;;
  import | follow | large | eviction | namespaces | collections)
    Scripts/prerequisites.sh python3 redis-server redis-cli=redis-tools
    build raftnode
    Scripts/python.sh "Benchmarks/bench-$name.py" $raftnode "$@"
    ;;
  *)
    echo "there is no benchmark '$name': choose peers, libraries, costs, sizes, sweep, scripts, workloads, distance, sites, failover, split, core, store, snapshots, codable, tables, service, sketches, backup, verify, import, follow, large, eviction, namespaces, documents, http or collections" >&2
    exit 64
    ;;
esac
