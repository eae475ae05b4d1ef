#!/bin/bash
# Starts three nodes on this machine, attacks them with raftfuzz for SECONDS, and stops them. Arguments: SECONDS SEED
set -euo pipefail
cd "$(dirname "$0")/../.."
seconds=$1 seed=$2
configuration=${CONFIGURATION:-release}

for product in raftnode raftfuzz; do swift build --configuration "$configuration" --product "$product"; done
folder=$(swift build --configuration "$configuration" --show-bin-path)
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
for port in "${ports[@]}"; do
  "$folder/raftnode" --ip "127.0.0.1:$port" --peers "$addresses" --value-bytes-max 1048576 >"$logs/$port.log" 2>&1 &
  pids+=($!)
done

for ((try = 0; try < 100; try++)); do
  if "$folder/raftnode" config set reply-limit 8mb --ip "127.0.0.1:${ports[0]}" >/dev/null 2>&1; then break; fi
  sleep 0.2
done
"$folder/raftnode" config set work-limit "${WORK_LIMIT:-50ms}" --ip "127.0.0.1:${ports[0]}"
"$folder/raftfuzz" commands --nodes "$addresses" --seconds "$seconds" --seed "$seed"
for pid in "${pids[@]}"; do
  if ! kill -0 "$pid" 2>/dev/null; then
    echo "a node has died" >&2
    exit 1
  fi
done
