#!/bin/bash
# Starts three nodes on this machine, attacks them with raftfuzz for SECONDS, and stops them. Arguments: SECONDS SEED
#
# With LIMITS=tight, work and replies have the limits for untrusted clients. The leader must stay, and an honest client must be
# served in time. With LIMITS=default, that client may have to wait. In both cases, no node may die or exceed MEMORY_MIB.
# With LIMITS=memory, hungry.py runs instead, with the words in ARGUMENTS.
# STORE names the store of the nodes, which is memory otherwise.
# PROGRAMS names a folder with raftnode and raftfuzz, which are then not built. RAFTNODE names another executable for the nodes.
set -euo pipefail
cd "$(dirname "$0")/../../.."
seconds=$1 seed=$2
configuration=${CONFIGURATION:-release}
limits=${LIMITS:-tight}
case $limits in
  tight | default | memory) ;;
  *) echo "LIMITS is tight, default or memory" >&2 && exit 2 ;;
esac
# The sum of a node's limits in MiB: its data, its log, its clients, and a command's records, reads, script and reply.
data=256 log=128
memory=${MEMORY_MIB:-$((data + log + 256 + 3 * 512 + 256))}

folder=${PROGRAMS:-}
if [ -z "$folder" ]; then
  for product in raftnode raftfuzz; do Scripts/build.sh --configuration "$configuration" --product "$product"; done
  folder=$(swift build --build-system native --configuration "$configuration" --show-bin-path)
fi
raftnode=${RAFTNODE:-$folder/raftnode}
if [ "$limits" = memory ]; then
  read -ra arguments <<<"${ARGUMENTS:-}"
  exec Scripts/python.sh Tests/Tools/fuzz/hungry.py "$raftnode" --seconds "$seconds" --seed "$seed" ${arguments[@]+"${arguments[@]}"}
fi
logs=$(mktemp -d)
pids=()

# Stops these nodes, however this script ends.
stop() {
  local status=$?
  if [ ${#pids[@]} -gt 0 ]; then
    kill -TERM "${pids[@]}" 2>/dev/null || true
    wait "${pids[@]}" 2>/dev/null || true
  fi
  if [ "$status" -eq 0 ]; then rm -rf "$logs"; else echo "the logs of the nodes are in $logs" >&2; fi
  exit "$status"
}
trap stop EXIT
trap 'exit 130' INT TERM

is_free() { ! (exec 3<>"/dev/tcp/127.0.0.1/$1") 2>/dev/null; }

ports=()
for ((port = 20000 + RANDOM % 10000; ${#ports[@]} < 3; port++)); do
  if is_free "$port"; then ports+=("$port"); fi
done
addresses="127.0.0.1:${ports[0]},127.0.0.1:${ports[1]},127.0.0.1:${ports[2]}"
options=(--data-bytes-max $((data << 20)) --log-bytes-max $((log << 20)))
if [ "$limits" = tight ]; then options+=(--value-bytes-max 1048576); fi
for port in "${ports[@]}"; do
  "$raftnode" --ip "127.0.0.1:$port" --peers "$addresses" --store "${STORE:-memory}" --volume "$logs/$port" "${options[@]}" >"$logs/$port.log" 2>&1 &
  pids+=($!)
done

for ((try = 0; try < 100; try++)); do
  if "$raftnode" config get --ip "127.0.0.1:${ports[0]}" >/dev/null 2>&1; then break; fi
  sleep 0.2
done
patience=(--patient)
if [ "$limits" = tight ]; then
  patience=()
  "$raftnode" config set reply-limit 8mb --ip "127.0.0.1:${ports[0]}"
  "$raftnode" config set work-limit "${WORK_LIMIT:-50ms}" --ip "127.0.0.1:${ports[0]}"
fi
status=0
"$folder/raftfuzz" commands --nodes "$addresses" --seconds "$seconds" --seed "$seed" ${patience[@]+"${patience[@]}"} || status=1
for pid in "${pids[@]}"; do
  if ! kill -0 "$pid" 2>/dev/null; then
    echo "a node has died" >&2
    exit 1
  fi
  # Only Linux tells the peak.
  [ -r "/proc/$pid/status" ] || continue
  peak=$(($(awk '/^VmHWM/ { print $2 }' "/proc/$pid/status") >> 10))
  echo "a node's peak memory: $peak of $memory MiB"
  if [ "$peak" -gt "$memory" ]; then status=1; fi
done
exit $status
