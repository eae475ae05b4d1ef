import RaftSystem

/// The stack on which a deep recursion continues. It belongs to a new thread, for which the caller waits, so only
/// one of them runs at a time.
///
/// Counter-example to a higher limit on the caller's stack: its size is up to the program that embeds the machine.
enum DeepRecursionStack {
  static func run(_ body: () -> Void) {
    withoutActuallyEscaping(body) { body in
      withUnsafePointer(to: body) { pointer in
        nonisolated(unsafe) let pointer = pointer
        let end = CompletionSignal()
        // An error would make this replica differ from those that have a thread left.
        while !SystemThread.start({
          pointer.pointee()
          end.announce()
        }) { usleep(1_000) }
        end.wait()
      }
    }
  }

  /// `@unchecked Sendable`: the mutex guards the flag.
  private final class CompletionSignal: @unchecked Sendable {
    private let mutex = UnsafeMutablePointer<pthread_mutex_t>.allocate(capacity: 1)
    private let condition = UnsafeMutablePointer<pthread_cond_t>.allocate(capacity: 1)
    private var hasCome = false

    init() {
      pthread_mutex_init(mutex, nil)
      pthread_cond_init(condition, nil)
    }

    deinit {
      pthread_cond_destroy(condition)
      pthread_mutex_destroy(mutex)
      condition.deallocate()
      mutex.deallocate()
    }

    func announce() {
      pthread_mutex_lock(mutex)
      hasCome = true
      pthread_cond_signal(condition)
      pthread_mutex_unlock(mutex)
    }

    func wait() {
      pthread_mutex_lock(mutex)
      while !hasCome { pthread_cond_wait(condition, mutex) }
      pthread_mutex_unlock(mutex)
    }
  }
}
