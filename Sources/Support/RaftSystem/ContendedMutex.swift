/// A lock for a value that dozens of threads use. A thread that is running may take it before those that sleep.
///
/// Counter-example to `Mutex`: on Linux, it passes to a thread that sleeps, and the running ones spin until they sleep
/// too. With 32 threads on two processors, that queue never ends, and each use of the lock costs a switch of threads.
///
/// `@unchecked Sendable` because the lock guards the value.
@usableFromInline
package final class ContendedMutex<Value: ~Copyable>: @unchecked Sendable {
  @usableFromInline let lock = UnsafeMutablePointer<pthread_mutex_t>.allocate(capacity: 1)
  @usableFromInline var value: Value

  package init(_ value: consuming sending Value) {
    self.value = value
    pthread_mutex_init(lock, nil)
  }

  deinit {
    pthread_mutex_destroy(lock)
    lock.deallocate()
  }

  /// Runs `body` while no other thread does. It must not let a shared part of the value escape.
  @inlinable @inline(__always)
  package func withLock<Result>(_ body: (inout Value) -> Result) -> Result {
    pthread_mutex_lock(lock)
    defer { pthread_mutex_unlock(lock) }
    return body(&value)
  }
}
