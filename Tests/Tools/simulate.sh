#!/bin/bash
# Simulates clusters in a release build: first fixed seeds of every profile and of whole nodes, then fresh ones for SECONDS
# seconds (60 by default; 0 for none, "forever" for as long as it is let). Ends at the first seed that breaks a rule.
set -euo pipefail
cd "$(dirname "$0")/../.."
duration="${1:-60}"

# Even a build with nothing to do would wait for another one in the same folder.
[ -n "${BUILT:-}" ] || Scripts/build.sh --configuration release --product raftsim
raftsim=.build/release/raftsim

# In every build, equal seeds give equal runs, event by event.
if [ -x .build/debug/raftsim ]; then
  for seed in 5 6; do
    for build in debug release; do
      .build/$build/raftsim replay $seed --ticks 1500 > .build/replay-$build.txt
    done
    cmp .build/replay-debug.txt .build/replay-release.txt
  done
  echo "a debug and a release build live through the same runs"
fi

for profile in calm rough disk membership memory mixed; do
  $raftsim 1..10 --profile $profile --ticks 4000
done
$raftsim 1..30 --ticks 5000
$raftsim 1..20 --ticks 5000 --nodes 3
for nodes in 1 3 5 7; do
  $raftsim 1001..1150 --ticks 10000 --nodes $nodes
done
$raftsim nodes --from 1 --seeds 20 --until-failure
# A follower takes its first time from a delayed reading, and is then elected.
$raftsim nodes --from 700489 --seeds 1 --until-failure
$raftsim backups --from 1 --seeds 30 --until-failure
$raftsim overload --from 0 --seeds 27 --until-failure
$raftsim sites --from 0 --seeds 30 --until-failure
# A standby is cut off before its first figure of the lag. A node that missed an attempt to fail over has the most.
$raftsim sites --only switches --from 910936 --seeds 1 --until-failure
$raftsim sites --only failovers --from 800488 --seeds 1 --until-failure
# That node also knows of a further member, and so needs more votes.
$raftsim sites --only failovers --from 931393 --seeds 1 --until-failure

[ "$duration" != 0 ] || exit 0
deadline=$((SECONDS + ${duration/forever/1000000000}))
first=$(($(date +%s) * 1000))
echo "fresh seeds, from $first on"
while [ $SECONDS -lt $deadline ]; do
  $raftsim $first..$((first + 19)) --ticks 10000 --nodes $((first / 20 % 4 * 2 + 1))
  $raftsim $first..$((first + 9)) --ticks 10000 --nodes $((first / 20 % 3 + 3)) --profile mixed
  $raftsim nodes --from $first --seeds 20 --until-failure
  $raftsim backups --from $first --seeds 20 --until-failure
  $raftsim overload --from $first --seeds 9 --until-failure
  $raftsim sites --from $first --seeds 20 --until-failure
  first=$((first + 20))
done
