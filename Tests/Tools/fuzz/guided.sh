#!/bin/sh
# Lets libFuzzer run commands and scripts, with the program that instrument.sh builds. Arguments: SECONDS [OPTION...]
set -eu
cd "$(dirname "$0")/../../.."
seconds=$1
shift

work=.build/instrumented
mkdir -p $work/corpus
if ! LLVM_PROFILE_FILE=$work/guided.profraw $work/debug/raftfuzz guided $work/corpus -artifact_prefix=$work/ \
  -max_total_time="$seconds" -max_len=4096 -timeout=120 -report_slow_units=120 -rss_limit_mb=4096 \
  -entropic_scale_per_exec_time=1 -print_funcs=0 -print_final_stats=1 "$@"; then
  echo "To run the saved input again: $work/debug/raftfuzz guided FILE" >&2
  exit 1
fi
