#!/bin/bash
# Runs code under a sanitizer. Arguments: `address`, `thread` or both. With `--build` or `--run` first, it does only that.
#
# OPTIMIZED=1 builds with optimization, which takes several times as long. Only the optimizer frees memory before the end of
# a scope, so only such a build shows a pointer that outlives its object in this way.
set -euo pipefail
cd "$(dirname "$0")/../.."

# The folders of tests for code that works with pointers, and the suites of the key-value store that reach such code.
folders="RaftStoreTests RaftScriptTests RaftRDBTests RaftTransportTests RaftBackupTests RaftKVTests RaftTypedTests"
folders+=" RaftKVMachineTests RaftKVCommandTests"
suites="SharedStep|RequestBuffer|RESPParser|RESPConnection|Undo|StoredValue|HyperLogLog|ScriptState|Transcript"
suites+="|PackedStringListReply|LargeRequest|LongRead|SnapshotContent|Pipeline|TransactionMark|ChangeHistoryBuffer|Fetching|PagedValueHead"
# Swift's own handler of crashes would hide the sanitizer's report.
export SWIFT_BACKTRACE=enable=no
optimization=-Onone
if [ -n "${OPTIMIZED:-}" ]; then optimization=-O; fi

# The release configuration compiles whole modules, which takes less time. Reports need the tables of lines.
build() {
  Scripts/build.sh --scratch-path ".build-sanitized/$sanitizer" --sanitize "$sanitizer" --configuration release \
    -Xswiftc $optimization -Xswiftc -enable-testing -Xswiftc -gline-tables-only "$@"
}

# With a call for each check instead of its inlined code, the compiler needs a third less time.
build_address() {
  RAFTNODE_TESTS=$folders build --product raftnodePackageTests \
    -Xswiftc -Xllvm -Xswiftc -asan-instrumentation-with-call-threshold=0
}

run_address() {
  # Swift keeps caches until the program exits, which aren't leaks. Recording deep stacks makes each allocation slow.
  export ASAN_OPTIONS=detect_leaks=0:malloc_context_size=5:log_path=$reports/address
  local tests=("$programs/raftnodePackageTests.xctest" --testing-library swift-testing --no-parallel)
  local status=0 suite
  # A filter that matches nothing would pass.
  "${tests[@]}" --list-tests >"$logs/names"
  for suite in ${suites//|/ }; do
    grep -q -E "^RaftKV(Machine|Command)?Tests.${suite}Tests/" "$logs/names" || { echo "there is no ${suite}Tests" >&2 && return 1; }
  done
  "${tests[@]}" --filter '^RaftStoreTests\.' >"$logs/stores.log" 2>&1 &
  "${tests[@]}" --filter "^RaftKV(Machine|Command)?Tests\.($suites)Tests/" --filter '^RaftTypedTests\.TableTests/' \
    --filter '^Raft(?!KV|Store|Typed)' >"$logs/others.log" 2>&1 || status=1
  wait $! || status=1
  grep -hE '^✘|Test run with|Fatal error' "$logs"/*.log
  return $status
}

build_thread() {
  local object=$PWD/.build-sanitized/mutex.o
  [ "$object" -nt Tests/Tools/sanitized-mutex.c ] || clang -c -O1 -fPIC -o "$object" Tests/Tools/sanitized-mutex.c
  # shellcheck disable=SC2016
  build --product raftnode -Xlinker "$object" \
    -Xlinker '--wrap=$s15Synchronization12_MutexHandleV9_lockSlowyys6UInt32VF' \
    -Xlinker '--wrap=$s15Synchronization12_MutexHandleV11_unlockSlowyyF'
}

run_thread() { TSAN_OPTIONS=log_path=$reports/thread Scripts/python.sh Tests/Scenarios/storm.py "$programs/raftnode"; }

step=both
case ${1:-} in --build | --run) step=$1 && shift ;; esac
for sanitizer in "$@"; do
  case $sanitizer in
    address | thread) ;;
    *) echo "usage: $0 [--build | --run] [address] [thread]" >&2 && exit 64 ;;
  esac
done

# The large modules depend on each other, so one build mostly uses one processor.
mkdir -p .build-sanitized
builds=()
for sanitizer in "$@"; do
  [ "$step" != --run ] || break
  "build_$sanitizer" &
  builds+=($!)
done
for process in "${builds[@]}"; do wait "$process"; done
[ "$step" != --build ] || exit 0

for sanitizer in "$@"; do
  programs=.build-sanitized/$sanitizer/release
  logs=$PWD/.build-sanitized/$sanitizer/logs
  reports=$logs/reports
  rm -rf "$logs"
  mkdir -p "$reports"
  status=0
  "run_$sanitizer" || status=1
  # A process that a test has killed can't tell of a finding by its exit status.
  for report in "$reports"/*; do
    if [ -f "$report" ]; then status=1 && { swift demangle --simplified <"$report" || cat "$report"; }; fi
  done
  if [ $status -ne 0 ]; then echo "FAILED under the $sanitizer sanitizer; the logs are in $logs" >&2 && exit 1; fi
  echo "the $sanitizer sanitizer has found nothing"
done
