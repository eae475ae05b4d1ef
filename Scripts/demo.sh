#!/bin/bash
# Starts three nodes on this machine, writes through one and reads through another. Or stops the nodes.
set -euo pipefail
cd "$(dirname "$0")/.."

raftnode=$PWD/.build/debug/raftnode
state=.build/demo
# With SECURE, all connections are encrypted, and the commands have the key.
key=${SECURE:+$state/cluster.key}

# macOS has no /proc, and a minimal Debian has no ps.
command_line() {
  if [ "$(uname)" = Darwin ]; then ps -ww -o command= -p "$1"; else tr '\0' ' ' <"/proc/$1/cmdline"; fi
}

# The process ids of the demo's running nodes. An id may belong to another process by now.
running() {
  local file pid
  for file in "$state"/node-*.pid; do
    [ -e "$file" ] || continue
    pid=$(<"$file")
    if [[ $(command_line "$pid" 2>/dev/null) == *'raftnode --ip'* ]]; then echo "$pid"; fi
  done
}

# Stops the nodes. Fails if there are none.
stop() {
  local pids i
  pids=$(running)
  if [ -z "$pids" ]; then
    rm -rf "$state"
    return 1
  fi
  # shellcheck disable=SC2086
  kill -TERM $pids
  for ((i = 0; i < 100; i++)); do
    if [ -z "$(running)" ]; then break; fi
    sleep 0.1
  done
  if [ -n "$(running)" ]; then
    echo "these nodes have not stopped: $(running | tr '\n' ' ')" >&2
    exit 1
  fi
  rm -rf "$state"
  echo "stopped the demo's nodes"
}

# Replaces this shell with a node, which inherits only standard input, output and error. The node outlives the caller,
# and would otherwise keep the caller's locks and pipes.
become_node() {
  local path descriptor
  for path in /dev/fd/*; do
    descriptor=${path##*/}
    # The bash of macOS, 3.2, takes only a literal number here.
    if [ "$descriptor" -gt 2 ]; then eval "exec $descriptor>&-"; fi
  done
  # Ignores SIGHUP, so that the node outlives the terminal.
  trap '' HUP
  exec "$raftnode" "$@"
}

# Whether a port of this machine is free.
is_free() { ! (exec 3<>"/dev/tcp/127.0.0.1/$1") 2>/dev/null; }

# The status of the node at a port.
status_of() {
  if [ -z "$key" ]; then
    ask "$1" '{"type":"status"}'
  else
    "$raftnode" member --json --ip "127.0.0.1:$1" --key "$key"
  fi
}

# Sends one request to a port, and prints the one-line response.
ask() {
  local answer
  exec 3<>"/dev/tcp/127.0.0.1/$1" || return 1
  printf '%s\n' "$2" >&3
  IFS= read -r -t 15 answer <&3 || return 1
  exec 3>&-
  printf '%s\n' "$answer"
}

# Prints the log of a node that failed, and exits.
give_up() {
  echo "$1; the logs are in $state:" >&2
  tail -n 5 "$state"/node-*.log >&2
  # shellcheck disable=SC2046
  kill -TERM $(jobs -rp) 2>/dev/null || true
  exit 1
}

start() {
  local ports=() addresses port i answer
  for ((port = 5001; port < 65000 && ${#ports[@]} < 3; port++)); do
    if is_free "$port"; then ports+=("$port"); fi
  done
  addresses="127.0.0.1:${ports[0]},127.0.0.1:${ports[1]},127.0.0.1:${ports[2]}"
  mkdir -p "$state"
  if [ -n "$key" ]; then
    echo "making a key: raftnode key new $key"
    "$raftnode" key new "$key" >/dev/null
    "$raftnode" key authority "$key" >"$state/ca.pem"
  fi
  for i in 0 1 2; do
    echo "starting: raftnode --ip 127.0.0.1:${ports[i]} --peers $addresses --volume $state/node-$((i + 1))${key:+ --key $key}"
    # The nodes' data is deleted with the demo, because the next one may use other ports.
    become_node --ip "127.0.0.1:${ports[i]}" --peers "$addresses" --volume "$state/node-$((i + 1))" ${key:+--key "$key"} </dev/null >"$state/node-$((i + 1)).log" 2>&1 &
    echo $! >"$state/node-$((i + 1)).pid"
  done

  for port in "${ports[@]}"; do
    for ((i = 0; i < 200; i++)); do
      # A node that has just been started may still have this shell's command line, so `running` would miss it.
      if (($(jobs -rp | wc -l) != 3)); then give_up "a node has stopped"; fi
      answer=$(status_of "$port" 2>/dev/null) || answer=
      if [[ $answer == *'"leader":"'* ]]; then break; fi
      sleep 0.1
    done
    if [[ $answer != *'"leader":"'* ]]; then give_up "the node at port $port found no leader"; fi
  done
  echo
  if [ -n "$key" ]; then
    run_command "${ports[0]}" done put greeting hello
    run_command "${ports[1]}" '"hello"' get greeting
    explain_key "${ports[@]}"
    return
  fi
  show "${ports[0]}" '{"type":"put","key":"greeting","value":"hello","namespace":"demo"}' '"data":true'
  show "${ports[1]}" '{"type":"get","key":"greeting","namespace":"demo"}' '"value":"hello"'
  explain "${ports[@]}"
}

# Sends a request, shows it with its response, and fails unless the response contains the expected text.
show() {
  local answer
  echo "to   127.0.0.1:$1  $2"
  answer=$(ask "$1" "$2") || give_up "the node at port $1 does not answer"
  echo "from 127.0.0.1:$1  $answer"
  if [[ $answer != *"$3"* ]]; then give_up "the answer should contain $3"; fi
}

# Runs a command for the node at a port, shows it with its output, and fails unless the output contains the expected
# text.
run_command() {
  local answer
  echo "raftnode ${*:3} --ip 127.0.0.1:$1 --key $key"
  answer=$("$raftnode" "${@:3}" --ip "127.0.0.1:$1" --key "$key") || give_up "the node at port $1 does not answer"
  echo "$answer"
  if [ "$answer" != "$2" ]; then give_up "the answer should be $2"; fi
}

explain_key() {
  cat <<TEXT

Three nodes are running: 127.0.0.1:$1, 127.0.0.1:$2 and 127.0.0.1:$3. They accept only each other, and encrypt everything:

  export RAFTNODE_KEY=$key RAFTNODE_ADDRS=127.0.0.1:$1
  $raftnode status

  redis-cli --tls --cacert $state/ca.pem -p $2 GET greeting

To see how a node without the key is refused, start one, and look at the end of $state/node-1.log:

  $raftnode --ip 127.0.0.1:$(($3 + 1)) --peers 127.0.0.1:$1 --volume $state/stranger

To stop them all: make demo-stop
TEXT
}

explain() {
  cat <<TEXT

Three nodes are running: 127.0.0.1:$1, 127.0.0.1:$2 and 127.0.0.1:$3. Ask any of them, for example:

  printf '{"type":"get","key":"greeting","namespace":"demo"}' | nc 127.0.0.1 $3

  python3 -c 'import socket; s = socket.create_connection(("127.0.0.1", $2)); s.sendall(b"{\"type\": \"status\"}"); print(s.recv(1024).decode())'

  exec 3<>/dev/tcp/127.0.0.1/$1; echo '{"type":"peers"}' >&3; head -n 1 <&3; exec 3>&-    # bash alone

Their logs are $state/node-1.log to node-3.log. To see the others take over, stop one: kill \$(cat $state/node-1.pid)
To stop them all: make demo-stop
TEXT
}

case "${1:-}" in
start)
  stop || true
  start
  ;;
stop) stop || echo "nothing to stop: no node of the demo runs" ;;
*)
  echo "usage: Scripts/demo.sh start|stop" >&2
  exit 64
  ;;
esac
