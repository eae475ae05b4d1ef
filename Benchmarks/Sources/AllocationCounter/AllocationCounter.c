// Counts allocations by replacing glibc's allocation functions. Symbols in the executable take precedence over those in
// shared libraries, so this also counts the Swift runtime's calls. The memory still comes from glibc.

#include "AllocationCounter.h"

#include <errno.h>
#include <stddef.h>
#include <stdlib.h>

#if defined(__has_feature)
#if __has_feature(thread_sanitizer) || __has_feature(address_sanitizer) || __has_feature(memory_sanitizer)
#define ALLOCATIONS_BELONG_TO_A_SANITIZER
#endif
#endif

#if defined(__GLIBC__) && !defined(ALLOCATIONS_BELONG_TO_A_SANITIZER)

#include <malloc.h>

extern void *__libc_malloc(size_t size);
extern void *__libc_calloc(size_t count, size_t size);
extern void *__libc_realloc(void *old, size_t size);
extern void *__libc_memalign(size_t alignment, size_t size);
extern void __libc_free(void *memory);

// This needs the initial-exec model. With the general model, a thread's first access to the variable may allocate
// memory, which would cause infinite recursion.
static __thread struct {
  uint64_t count;
  bool is_weighing;
  int64_t bytes, peak;
} thread __attribute__((tls_model("initial-exec")));

static inline void *added(void *memory) {
  thread.count += 1;
  if (thread.is_weighing) {
    thread.bytes += malloc_usable_size(memory);
    if (thread.bytes > thread.peak) thread.peak = thread.bytes;
  }
  return memory;
}

static inline void *removed(void *memory) {
  if (thread.is_weighing) thread.bytes -= malloc_usable_size(memory);
  return memory;
}

void *malloc(size_t size) { return added(__libc_malloc(size)); }

void *calloc(size_t number, size_t size) { return added(__libc_calloc(number, size)); }

void *realloc(void *old, size_t size) { return added(__libc_realloc(removed(old), size)); }

void *memalign(size_t alignment, size_t size) { return added(__libc_memalign(alignment, size)); }

void *aligned_alloc(size_t alignment, size_t size) { return added(__libc_memalign(alignment, size)); }

int posix_memalign(void **result, size_t alignment, size_t size) {
  if (alignment % sizeof(void *) != 0 || alignment == 0 || (alignment & (alignment - 1)) != 0) return EINVAL;
  void *memory = added(__libc_memalign(alignment, size));
  if (memory == NULL) return ENOMEM;
  *result = memory;
  return 0;
}

void free(void *memory) { __libc_free(removed(memory)); }

bool allocation_counter_is_available(void) { return true; }

uint64_t allocation_counter_read(void) { return thread.count; }

void allocation_counter_begin_weighing(void) {
  thread.bytes = thread.peak = 0;
  thread.is_weighing = true;
}

int64_t allocation_counter_end_weighing(void) {
  thread.is_weighing = false;
  return thread.peak;
}

#else

bool allocation_counter_is_available(void) { return false; }

uint64_t allocation_counter_read(void) { return 0; }

void allocation_counter_begin_weighing(void) {}

int64_t allocation_counter_end_weighing(void) { return 0; }

#endif
