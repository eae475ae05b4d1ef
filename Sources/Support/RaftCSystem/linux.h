// What only Linux has. On other systems, this is empty.
#if defined(__linux__)

#include <malloc.h>
#include <pthread.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <unistd.h>

// Names the calling thread for debuggers, by the first 15 bytes of the name.
static inline void csystem_name_thread(const char *name) { prctl(PR_SET_NAME, name, 0, 0, 0); }

// The controls of jemalloc, which a release's executable contains. Elsewhere, it's null unless jemalloc is preloaded.
extern int mallctl(const char *name, void *value, size_t *size, void *new_value, size_t new_size) __attribute__((weak));

static inline int csystem_has_jemalloc(void) { return mallctl != NULL; }

// Reports the bytes in the allocator's used and free blocks. Returns 0 if the C library can't count beyond 2 GiB.
static inline int csystem_measure_heap(size_t *used, size_t *unused) {
  if (mallctl) {
    // Its statistics change only with their epoch.
    unsigned long long epoch = 1;
    size_t active = 0, retained = 0, size = sizeof active;
    if (mallctl("epoch", NULL, NULL, &epoch, sizeof epoch) || mallctl("stats.allocated", used, &size, NULL, 0) ||
        mallctl("stats.active", &active, &size, NULL, 0) || mallctl("stats.retained", &retained, &size, NULL, 0))
      return 0;
    // Like glibc's free blocks after a trim, retained ranges have no pages, but `ulimit -d` counts them.
    *unused = (active > *used ? active - *used : 0) + retained;
    return 1;
  }
#if defined(__GLIBC__) && (__GLIBC__ > 2 || __GLIBC_MINOR__ >= 33)
  struct mallinfo2 heap = mallinfo2();
  *used = heap.uordblks + heap.hblkhd;
  *unused = heap.fordblks;
  return 1;
#else
  return 0;
#endif
}

// Returns the allocator's unused pages to the system. To jemalloc, the arena 4096 stands for all.
static inline void csystem_return_freed(void) {
  if (mallctl) mallctl("arena.4096.purge", NULL, NULL, NULL, 0);
#if defined(__GLIBC__)
  else malloc_trim(0);
#endif
}

// <pthread.h> declares it only for those that ask for GNU's extensions.
extern int pthread_setattr_default_np(const pthread_attr_t *attributes);

// Swift can't call `prctl`, which is variadic.
static inline int csystem_control_process(int option, unsigned long value) { return prctl(option, value, 0, 0, 0); }

// Gives the calling thread the policy SCHED_BATCH, a nice value, and from Linux 6.12 on, a slice of time. The C library
// has no function for that.
static inline long csystem_schedule_as_batch(int nice, unsigned long long nanoseconds) {
  struct {
    unsigned size, policy;
    unsigned long long flags;
    int nice, priority;
    unsigned long long slice, deadline, period;
  } settings = {.size = sizeof settings, .policy = 3, .nice = nice, .slice = nanoseconds};
  return syscall(SYS_sched_setattr, 0, &settings, 0);
}

// <fcntl.h> declares it only for those that ask for GNU's extensions, which the C library's own module does not.
extern int sync_file_range(int descriptor, long long offset, long long bytes, unsigned int flags);

/// Begin to write what is dirty in the range, and do not wait.
static const unsigned int csystem_sync_file_range_write = 2;

#endif
