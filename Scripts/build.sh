#!/bin/sh
# `swift build`, in less time. It omits the debugger's tables and the editor's index. Larger batches of files save
# loading the same modules again and again.

# The compiler allocates many small objects. With these, glibc keeps more of them at hand, and takes memory in huge pages.
export GLIBC_TUNABLES=glibc.malloc.tcache_count=1000:glibc.malloc.hugetlb=1:glibc.malloc.top_pad=67108864
# Our scripts read files that only the native build system writes, and only that one accepts the flags below.
export RAFTNODE_NATIVE=1
case " $* " in
  *" release "*) ;;
  *)
    # Compiling modules as a whole, as a release build does, saves time in a build that nobody edits.
    if [ -n "${WHOLE_MODULES:-}" ]; then
      set -- -Xswiftc -whole-module-optimization -Xswiftc -num-threads -Xswiftc 2 -Xswiftc -disable-batch-mode "$@"
    fi
    # The compiler checks its own output only for code that is optimized.
    set -- -Xswiftc -Xfrontend -Xswiftc -sil-verify-none -Xswiftc -Xfrontend -Xswiftc -disable-llvm-verify "$@"
    ;;
esac
# Without an index, SwiftPM can't find the tests of other packages. Ours have their own entry point.
case " $* " in
  *" --package-path "*) ;;
  *)
    if [ -e Tests/Runner/XCTMain.swift ] && [ "$(uname)" = Linux ]; then
      export RAFTNODE_RUNNER=1
      set -- --disable-index-store "$@"
    fi
    ;;
esac
exec swift build --build-system native -debug-info-format none -Xswiftc -index-ignore-system-modules \
  -Xswiftc -no-emit-module-separately-wmo -Xswiftc -driver-batch-size-limit -Xswiftc 200 "$@"
