// Shows the thread sanitizer a contended `Mutex`. The sanitizer sees the fast paths, which are inlined into our code, but
// not the slow ones in Swift's library. Without these wrappers, it would report races on data that the lock protects.
#include <stdint.h>

void __tsan_acquire(void *address);
void __tsan_release(void *address);

#define LOCK "$s15Synchronization12_MutexHandleV9_lockSlowyys6UInt32VF"
#define UNLOCK "$s15Synchronization12_MutexHandleV11_unlockSlowyyF"
#define METHOD __attribute__((swiftcall))
#define SELF __attribute__((swift_context))

METHOD void real_lock(uint32_t thread, SELF void *mutex) __asm__("__real_" LOCK);
METHOD void real_unlock(SELF void *mutex) __asm__("__real_" UNLOCK);
METHOD void lock(uint32_t thread, SELF void *mutex) __asm__("__wrap_" LOCK);
METHOD void unlock(SELF void *mutex) __asm__("__wrap_" UNLOCK);

METHOD void lock(uint32_t thread, SELF void *mutex) {
  real_lock(thread, mutex);
  __tsan_acquire(mutex);
}

METHOD void unlock(SELF void *mutex) {
  __tsan_release(mutex);
  real_unlock(mutex);
}
