#!/bin/bash
# Builds the fuzzer with the address sanitizer, and runs parsers on mutated inputs. Arguments: COUNT SEED [PARSER...]
set -euo pipefail
cd "$(dirname "$0")/../../.."
count=$1 seed=$2
shift 2
[ $# -gt 0 ] || set -- json resp http peer call tls rdb path

folder=.build-fuzz
swift build --build-system native --configuration release --sanitize=address --scratch-path "$folder" --product raftfuzz
program=$(swift build --build-system native --configuration release --sanitize=address --scratch-path "$folder" --show-bin-path)/raftfuzz
# Swift keeps caches until the program exits, which aren't leaks. Recording a stack for each allocation takes a fifth
# of the time, and only adds to a report: the command that repeats a failed block records them.
export ASAN_OPTIONS=detect_leaks=0:quarantine_size_mb=64:malloc_context_size=0
for parser in "$@"; do
  inputs=$count
  # A handshake takes a hundred times as long as a request.
  if [ "$parser" = tls ]; then inputs=$(((count + 99) / 100)); fi
  if ! "$program" "$parser" --count "$inputs" --seed "$seed" --last "$folder/last-$parser"; then
    echo "failed in block $(cat "$folder/last-$parser"): $program $parser --seed $seed --count 1000" \
      "--from $(cat "$folder/last-$parser")" >&2
    exit 1
  fi
done
