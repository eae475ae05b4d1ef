#!/bin/bash
# Runs the tests of code that works with pointers under the address sanitizer. Argument: [FILTER]
set -euo pipefail
cd "$(dirname "$0")/.."

# Swift keeps caches until the program exits, which aren't leaks.
export ASAN_OPTIONS=detect_leaks=0
# It is optimized, because only the optimizer frees memory before the end of a scope.
swift test --configuration release -Xswiftc -enable-testing --sanitize=address --scratch-path .build-sanitized \
  --filter "${1:-OrderedTreeTests|MemoryBackendTests|StateChangesTests|MachineStateTests|TombstoneTests|FlatBytesTests|PlainStringTests|RaftScriptTests}"
