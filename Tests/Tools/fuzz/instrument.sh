#!/bin/sh
# Builds .build/instrumented/debug/raftfuzz, which counts the lines that it runs, and has libFuzzer.
set -eu
cd "$(dirname "$0")/../../.."

resources=$(swiftc -print-target-info | sed -n 's/.*"runtimeResourcePath": "\(.*\)".*/\1/p')
fuzzer=$(find "$resources/clang/" -name 'libclang_rt.fuzzer_no_main*.a' -path "*$(uname -m)*" | head -1)
if [ -z "$fuzzer" ]; then
  echo "There is no libFuzzer in $resources. Use a toolchain for Linux from swift.org." >&2
  exit 1
fi
RAFTNODE_INSTRUMENTED=1 exec Scripts/build.sh --scratch-path .build/instrumented --product raftfuzz \
  -Xlinker "$fuzzer" -Xlinker -lstdc++ \
  -Xlinker --undefined=__llvm_profile_runtime -Xlinker "$(echo "$fuzzer" | sed s/fuzzer_no_main/profile/)"
