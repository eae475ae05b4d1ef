// What only Linux has. On other systems, this is empty.
#if defined(__linux__)

#include <malloc.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/prctl.h>
#include <sys/timerfd.h>

// Names the calling thread for debuggers, by the first 15 bytes of the name.
static inline void csystem_name_thread(const char *name) { prctl(PR_SET_NAME, name, 0, 0, 0); }

// Swift can't call `prctl`, which is variadic.
static inline int csystem_control_process(int option, unsigned long value) { return prctl(option, value, 0, 0, 0); }

// <fcntl.h> declares it only for those that ask for GNU's extensions, which the C library's own module does not.
extern int sync_file_range(int descriptor, long long offset, long long bytes, unsigned int flags);

/// Begin to write what is dirty in the range, and do not wait.
static const unsigned int csystem_sync_file_range_write = 2;

#endif
