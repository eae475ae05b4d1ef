// The allocator's settings in a release's executable.

#include <stdbool.h>
#include <stddef.h>
#include <sys/resource.h>

// MALLOC_CONF overrides these options.
//
// With `retain`, jemalloc never unmaps a page, and `ulimit -d` counts mapped pages even if they are unused. So the function below
// decides instead. Two arenas and a short decay keep few free pages, as SystemAllocator.keepLittle() does for glibc.
const char *malloc_conf = "retain:false,narenas:2,dirty_decay_ms:1000";

// Half of the kernel's default `vm.max_map_count`.
static const rlim_t holes_max = 32768;

bool __real_je_extent_dalloc_mmap(void *start, size_t bytes);

// Unmaps a free range only if it is so large that `ulimit -d` has room for few of its size, so without a limit, never. If this
// returns true, jemalloc returns the range's pages with `madvise`, and keeps its addresses for reuse.
//
// Each unmapped range splits a mapping. Counter-example to unmapping all: a client deletes every second of 220,000 values of 4,000
// bytes. The process then has all the mappings that the kernel allows, and further attempts to unmap fail.
//
// Scripts/bundle.sh has the linker put this in front of jemalloc's own function. The public extent hooks could do the same, but with
// them, jemalloc 5.3 can deadlock on a lock that the thread already holds.
bool __wrap_je_extent_dalloc_mmap(void *start, size_t bytes) {
  struct rlimit limit;
  if (getrlimit(RLIMIT_DATA, &limit) != 0 || bytes < limit.rlim_cur / holes_max) return true;
  return __real_je_extent_dalloc_mmap(start, bytes);
}
