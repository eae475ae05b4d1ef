/// Lets a thread do one last thing if it traps, as Swift code does on an overflow or a failed precondition.
///
/// The process then ends as it would have anyway, with any handler that was there before. A trap of another thread, a signal from
/// another process, and a failed allocation don't count.
package final class TrapObserver: Sendable {
  #if arch(x86_64)
  private static let trapSignal = SIGILL
  #else
  private static let trapSignal = SIGTRAP
  #endif

  /// It is written once, when the handler is installed.
  nonisolated(unsafe) private static var formerAction = sigaction()

  /// The key of each thread's observer. Its first use installs the handler.
  private static let key: pthread_key_t = {
    var key = pthread_key_t()
    precondition(pthread_key_create(&key, nil) == 0, "the process has a free key for threads")
    var action = sigaction()
    action.sa_flags = SA_SIGINFO
    #if canImport(Darwin)
    action.__sigaction_u.__sa_sigaction = { _, details, _ in
      TrapObserver.handle(isFromInstruction: details?.pointee.si_pid == 0)
    }
    #else
    action.__sigaction_handler.sa_sigaction = { _, details, _ in
      TrapObserver.handle(isFromInstruction: (details?.pointee.si_code ?? 0) > 0)
    }
    #endif
    sigaction(trapSignal, &action, &formerAction)
    return key
  }()

  private let onTrap: @Sendable () -> Void

  /// - Parameter onTrap: Runs in the signal handler. It may allocate, because Swift code never traps inside the allocator. It must
  ///   take no lock that the observed code may hold.
  package init(onTrap: @escaping @Sendable () -> Void) { self.onTrap = onTrap }

  /// Observes the current thread until ``end()``. The caller keeps the observer alive.
  package func begin() { pthread_setspecific(Self.key, Unmanaged.passUnretained(self).toOpaque()) }

  package func end() { pthread_setspecific(Self.key, nil) }

  private static func handle(isFromInstruction: Bool) {
    // Some runtimes trap if they get no memory, and a node with more of it may finish the same work.
    if isFromInstruction, errno != ENOMEM, let observer = pthread_getspecific(key) {
      Unmanaged<TrapObserver>.fromOpaque(observer).takeUnretainedValue().onTrap()
    }
    sigaction(trapSignal, &formerAction, nil)
    // An instruction runs again after the return, and so reaches the former handler with its own context.
    if !isFromInstruction { raise(trapSignal) }
  }
}
