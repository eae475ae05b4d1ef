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

  /// The signals of Swift's backtracer. After any of them, it removes the handlers of all, including this one's. If the
  /// signal came from another process, this one then runs on.
  private static let crashSignals = [SIGQUIT, SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGSEGV, SIGTRAP]

  /// The action that each signal had before, by its number. It is written while that signal doesn't have this handler.
  nonisolated(unsafe) private static let formerActions: UnsafeMutablePointer<sigaction> = {
    let actions: UnsafeMutablePointer<sigaction> = .allocate(capacity: 32)
    actions.initialize(repeating: sigaction(), count: 32)
    return actions
  }()

  /// The key of each thread's observer. Its first use installs the handlers.
  private static let key: pthread_key_t = {
    var key = pthread_key_t()
    precondition(pthread_key_create(&key, nil) == 0, "the process has a free key for threads")
    for number in crashSignals { install(for: number) }
    return key
  }()

  private let onTrap: @Sendable () -> Void

  /// - Parameter onTrap: Runs in the signal handler. It may allocate, because Swift code never traps inside the allocator. It must
  ///   take no lock that the observed code may hold.
  package init(onTrap: @escaping @Sendable () -> Void) { self.onTrap = onTrap }

  /// Observes the current thread until ``end()``. The caller keeps the observer alive.
  package func begin() { pthread_setspecific(Self.key, Unmanaged.passUnretained(self).toOpaque()) }

  package func end() { pthread_setspecific(Self.key, nil) }

  private static func install(for number: Int32) {
    let former = formerActions + Int(number)
    sigaction(number, nil, former)
    guard number == trapSignal || function(of: former.pointee) != nil else { return }
    // The handler of a stack overflow needs the same spare stack, which is too small for `onTrap`.
    var action = number == trapSignal ? sigaction() : former.pointee
    action.sa_flags |= SA_SIGINFO
    #if canImport(Darwin)
    action.__sigaction_u.__sa_sigaction = { TrapObserver.handle($0, $1, $2) }
    #else
    action.__sigaction_handler.sa_sigaction = { TrapObserver.handle($0, $1, $2) }
    #endif
    sigaction(number, &action, nil)
  }

  private static func handle(
    _ number: Int32, _ details: UnsafeMutablePointer<siginfo_t>?, _ context: UnsafeMutableRawPointer?
  ) {
    #if canImport(Darwin)
    let isTrap = number == trapSignal && details?.pointee.si_pid == 0
    #else
    let isTrap = number == trapSignal && (details?.pointee.si_code ?? 0) > 0
    #endif
    // Some runtimes trap if they get no memory, and a node with more of it may finish the same work.
    if isTrap, errno != ENOMEM, let observer = pthread_getspecific(key) {
      Unmanaged<TrapObserver>.fromOpaque(observer).takeUnretainedValue().onTrap()
    }
    let former = formerActions + Int(number)
    guard !isTrap, let handler = function(of: former.pointee) else {
      sigaction(number, former, nil)
      // An instruction runs again after the return, and so reaches the former handler with its own context.
      if !isTrap { raise(number) }
      return
    }
    handler(number, details, context)
    var present = sigaction()
    sigaction(trapSignal, nil, &present)
    if address(of: present) == 0 { install(for: trapSignal) }
  }

  private typealias Handler =
    @convention(c) (Int32, UnsafeMutablePointer<siginfo_t>?, UnsafeMutableRawPointer?) -> Void

  /// Returns the handler of an action, if it has one that takes a context, as that of the backtracer does.
  private static func function(of action: sigaction) -> Handler? {
    guard action.sa_flags & SA_SIGINFO != 0, address(of: action) > 1 else { return nil }
    #if canImport(Darwin)
    return action.__sigaction_u.__sa_sigaction
    #else
    return action.__sigaction_handler.sa_sigaction
    #endif
  }

  /// Handlers can't be compared, but SIG_DFL is 0, and SIG_IGN is 1.
  private static func address(of action: sigaction) -> UInt {
    #if canImport(Darwin)
    withUnsafeBytes(of: action.__sigaction_u) { $0.load(as: UInt.self) }
    #else
    withUnsafeBytes(of: action.__sigaction_handler) { $0.load(as: UInt.self) }
    #endif
  }
}
