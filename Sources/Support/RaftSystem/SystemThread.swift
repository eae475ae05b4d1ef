import RaftCSystem

/// Threads that come directly from the system.
package enum SystemThread {
  private final class Body {
    let run: @Sendable () -> Void
    init(_ run: @escaping @Sendable () -> Void) { self.run = run }
  }

  /// Runs `body` on a new thread.
  ///
  /// - Parameter isShallow: Whether it runs neither scripts nor a program's code, so that a small stack is enough.
  ///   `ulimit -d` counts the unused part of a stack too.
  /// - Returns: False if the system has no thread left.
  package static func start(isShallow: Bool = false, _ body: @escaping @Sendable () -> Void) -> Bool {
    let context = Unmanaged.passRetained(Body(body))
    var attributes = pthread_attr_t()
    pthread_attr_init(&attributes)
    defer { pthread_attr_destroy(&attributes) }
    // Scripts recurse. The default depends on `ulimit -s` on Linux, and is only 512 KiB on macOS.
    pthread_attr_setstacksize(&attributes, isShallow ? 512 << 10 : 8 << 20)
    #if canImport(Darwin)
    var handle: pthread_t?
    let status = pthread_create(
      &handle, &attributes,
      { context in
        Unmanaged<Body>.fromOpaque(context).takeRetainedValue().run()
        return nil
      }, context.toOpaque())
    #else
    var handle = pthread_t()
    let status = pthread_create(
      &handle, &attributes,
      { context in
        guard let context else { return nil }
        Unmanaged<Body>.fromOpaque(context).takeRetainedValue().run()
        return nil
      }, context.toOpaque())
    #endif
    guard status == 0 else {
      context.release()
      return false
    }
    #if canImport(Darwin)
    if let handle { pthread_detach(handle) }
    #else
    pthread_detach(handle)
    #endif
    return true
  }

  /// The id of the calling thread, which is unique and never 0.
  package static var current: UInt {
    #if canImport(Darwin)
    UInt(bitPattern: pthread_self())
    #else
    UInt(pthread_self())
    #endif
  }

  /// Names the calling thread for debuggers.
  package static func name(_ label: String) {
    #if canImport(Darwin)
    pthread_setname_np(label)
    #else
    csystem_name_thread(label)
    #endif
  }

  /// Makes a write of the calling thread fail if it exceeds `ulimit -f`. By default, a signal would end the process.
  package static func surviveFileSizeLimit() {
    var signals = sigset_t()
    sigemptyset(&signals)
    sigaddset(&signals, SIGXFSZ)
    pthread_sigmask(SIG_BLOCK, &signals, nil)
  }

  /// Lowers the priority of the calling thread, so that the others run first when processors are scarce.
  ///
  /// - Parameter isAwaited: Whether a client waits for the result. Such a thread gives way only a little:
  ///   on a machine with busy processors, it would otherwise get hardly any time.
  package static func lowerPriority(isAwaited: Bool) {
    #if canImport(Darwin)
    pthread_set_qos_class_self_np(isAwaited ? QOS_CLASS_UTILITY : QOS_CLASS_BACKGROUND, 0)
    #else
    // On Linux, this only changes the priority of the calling thread.
    setpriority(__priority_which_t(PRIO_PROCESS.rawValue), 0, isAwaited ? 2 : 10)
    #endif
  }

  /// Makes the calling thread queue behind the others whenever it wakes. Counter-example to only a lower priority: 32
  /// threads wake every millisecond, and each has slept long enough to displace the loop.
  package static func giveWayOnWaking() {
    lowerPriority(isAwaited: true)
    #if os(Linux)
    let nice = getpriority(__priority_which_t(PRIO_PROCESS.rawValue), 0)
    // Among the threads that are due, those with the shortest slices run first.
    csystem_schedule_as_batch(nice, 20_000_000)
    #endif
  }
}
