#!/bin/bash
# Builds what a benchmark needs, and runs it. Arguments: NAME [ARGUMENT...]. Docs/internals/profiling.md lists the names.
set -euo pipefail
cd "$(dirname "$0")/.."

name=$1
shift
raftnode=.build/release/raftnode

build() { for product in "$@"; do Scripts/build.sh --configuration release --product "$product"; done; }

# Builds release 0.4.0 from the history, unless an earlier run has.
old_commit=11ef28f1
old_folder=.build/release-$old_commit
build_old() {
  [ ! -x $old_folder/$raftnode ] || return 0
  if ! git cat-file -e $old_commit 2>/dev/null; then
    echo "the history lacks commit $old_commit: run 'git fetch --unshallow', or name its executable with --old" >&2
    exit 1
  fi
  mkdir -p $old_folder
  git archive $old_commit | tar -x -C $old_folder
  # CI makes warnings errors, and a release can't follow newer compilers.
  (cd $old_folder && env -u CI ../../Scripts/build.sh --configuration release --product raftnode)
}

case $name in
  peers)
    Scripts/prerequisites.sh python3
    [[ " $*" == *" --raftnode"[\ =]* ]] || build raftnode
    if [[ " $*" != *" --old"[\ =]* ]]; then
      build_old
      set -- --old $old_folder/$raftnode "$@"
    fi
    python3 Benchmarks/compare/compare.py "$@"
    ;;
  core)
    Scripts/prerequisites.sh
    Scripts/build.sh --package-path Benchmarks --configuration release --product bench-core
    SWIFT_VERSION_LINE=$(swift --version 2>/dev/null | sed -n 1p) Benchmarks/.build/release/bench-core "$@"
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
    build raftnode
    if [ "$name" = backup ]; then
      Scripts/bench-backup.py "$@"
      name=log
    fi
    Scripts/python.sh "Benchmarks/bench-$name.py" "$@"
    ;;
  import | follow | large | eviction | collections)
    Scripts/prerequisites.sh python3 redis-server redis-cli=redis-tools
    build raftnode
    Scripts/python.sh "Benchmarks/bench-$name.py" $raftnode "$@"
    ;;
  *)
    echo "there is no benchmark '$name': choose peers, core, store, codable, sketches, backup, verify, import, follow, large, eviction or collections" >&2
    exit 64
    ;;
esac
