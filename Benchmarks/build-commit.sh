#!/bin/bash
# Makes release builds of an earlier commit, unless an earlier run has, and prints the folder of the last. Arguments: COMMIT PRODUCT...
set -euo pipefail
cd "$(dirname "$0")/.."

commit=$1
shift
folder=.build/bench-$commit

if [ ! -e "$folder/Package.swift" ]; then
  if ! git cat-file -e "$commit" 2>/dev/null; then
    echo "the history lacks commit $commit: run 'git fetch --unshallow'" >&2
    exit 1
  fi
  mkdir -p "$folder"
  git archive "$commit" | tar -x -C "$folder"
fi

for product in "$@"; do
  [ "$product" = bench-library ] && package=$folder/Benchmarks || package=$folder
  program=$package/.build/release/$product
  # Both sides must run the same benchmark of proposals, so the commit gets today's.
  codable=Benchmarks/bench-codable
  if [ "$product" = raftbench-codable ] && ! cmp -s $codable/Proposals.swift "$folder/$codable/Proposals.swift"; then
    rm -f "$program" "$folder/$codable"/*.swift
    cp $codable/Proposals.swift "$folder/$codable"
    echo 'try await Proposals.run(Array(CommandLine.arguments.dropFirst()))' >"$folder/$codable/main.swift"
  fi
  # CI makes warnings errors, and an earlier commit can't follow newer compilers.
  [ -x "$program" ] || env -u CI -u RAFT_STRICT Scripts/build.sh --package-path "$package" --configuration release --product "$product" >&2
done
echo "$package/.build/release"
