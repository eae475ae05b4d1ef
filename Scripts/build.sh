#!/bin/sh
# `swift build` for tests and the demo, in less time. It omits the debugger's tables and the index of system modules.
# Larger batches of files save loading the same modules again and again.
exec swift build -debug-info-format none -Xswiftc -index-ignore-system-modules \
  -Xswiftc -driver-batch-size-limit -Xswiftc 200 "$@"
