#!/bin/sh
# `swift build` for tests and the demo, in less time. It omits the debugger's tables and the index of system modules. It
# also compiles each module in one process, because each process loads the module's imports again.
exec swift build -debug-info-format none -Xswiftc -index-ignore-system-modules \
  -Xswiftc -driver-batch-count -Xswiftc 1 "$@"
