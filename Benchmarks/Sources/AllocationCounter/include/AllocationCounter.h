#ifndef ALLOCATION_COUNTER_H
#define ALLOCATION_COUNTER_H

#include <stdbool.h>
#include <stdint.h>

/// Whether allocations are counted. This requires glibc, and a build without sanitizers, because those have their own
/// allocators.
bool allocation_counter_is_available(void);

/// Returns the number of allocations by the calling thread since it started. This includes all calls of malloc, calloc,
/// realloc, aligned_alloc, posix_memalign and memalign by the program and its libraries. Returns 0 if allocations
/// aren't counted.
uint64_t allocation_counter_read(void);

/// Starts to add up the bytes that the calling thread allocates, less those that it frees.
void allocation_counter_begin_weighing(void);

/// Stops that, and returns the highest sum. Returns 0 if allocations aren't counted.
int64_t allocation_counter_end_weighing(void);

#endif
