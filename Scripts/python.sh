#!/bin/sh
# Python for scenarios and benchmarks: it finds the harness, and the packages in .build/python if they are installed.
root=$(cd "$(dirname "$0")/.." && pwd)
export PYTHONPATH="$root/Scripts:$root/Tests/Tools:$root/Tests/Scenarios" PATH="$root/.build/python/bin:$PATH"
# A node without --volume records its directory there. Tests share ports, and must not touch the home directory.
export XDG_STATE_HOME=/dev/null
exec python3 "$@"
