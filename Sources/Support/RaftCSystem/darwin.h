// What only macOS has. On other systems, this is empty.
#if defined(__APPLE__)

#include <mach-o/dyld.h>
#include <mach/mach.h>
#include <sys/sysctl.h>

/// The memory that this process uses, or 0. Swift can't import the macros of this call.
static inline unsigned long long csystem_resident_bytes(void) {
  struct mach_task_basic_info info;
  mach_msg_type_number_t count = MACH_TASK_BASIC_INFO_COUNT;
  kern_return_t result = task_info(mach_task_self(), MACH_TASK_BASIC_INFO, (task_info_t)&info, &count);
  return result == KERN_SUCCESS ? info.resident_size : 0;
}

#endif
