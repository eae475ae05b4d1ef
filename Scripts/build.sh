#!/bin/sh
# `swift build` for tests and the demo, in less time. It omits the debugger's tables and the index of system modules.
exec swift build -debug-info-format none -Xswiftc -index-ignore-system-modules "$@"
