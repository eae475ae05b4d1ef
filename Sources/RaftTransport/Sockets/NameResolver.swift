import RaftSystem
import Synchronization

/// The receiver of warnings about the system's resolver, which all transports of a process share.
package enum ResolverWarningSink {
  private static let receiver = Mutex<(@Sendable (String) -> Void)?>(nil)

  /// Sets the receiver. It is called on a loop, so it must not block.
  package static func send(to new: @escaping @Sendable (String) -> Void) { receiver.withLock { $0 = new } }

  static func warn(_ text: String) { receiver.withLock { $0 }?(text) }
}

/// Looks up host names, each on a thread of its own, because the system's resolver blocks.
///
/// Counter-example to one thread for all: the name of a dead member takes five seconds to fail, and is
/// dialed every three. The names of the living members wait behind it forever.
///
/// `@unchecked Sendable` because it is confined to its loop.
final class NameResolver: @unchecked Sendable {
  typealias Answer = Result<[SocketAddress], TransportError>

  private final class HostLookupState {
    /// The last answer, for as long as the resolver is slow or unreachable.
    var known: [SocketAddress]?
    var waiters: [Waiter] = []
    /// The timer that reports the running look-up as slow; nil if none is running.
    var lookUp: LoopTimer?
    var warnedAt: UInt64?
  }

  private struct Waiter {
    let number: Int
    let timer: LoopTimer
    let completion: (Answer) -> Void
  }

  private let loop: EventLoop
  private let ask: @Sendable (Endpoint) -> Answer
  private let warn: @Sendable (String) -> Void
  private var names: [Endpoint: HostLookupState] = [:]
  private var lastNumber = 0

  /// The wait for a new answer, if there is an earlier one.
  private static let graceMilliseconds: UInt64 = 100
  /// The wait for an answer, if there is no earlier one.
  private static let timeoutMilliseconds: UInt64 = 30_000
  private static let slowMilliseconds: UInt64 = 1_000
  private static let warningPauseMilliseconds: UInt64 = 60_000
  /// The maximum number of names, and therefore of threads.
  private static let namesMax = 256

  init(
    loop: EventLoop, warn: @escaping @Sendable (String) -> Void = ResolverWarningSink.warn,
    ask: @escaping @Sendable (Endpoint) -> Answer = NameResolver.askSystem
  ) {
    (self.loop, self.warn, self.ask) = (loop, warn, ask)
  }

  static func askSystem(_ endpoint: Endpoint) -> Answer {
    Result { () throws(TransportError) in try SocketAddress.resolve(endpoint) }
  }

  /// Calls `completion` on the loop with the addresses of an endpoint. Callers that ask for the same one
  /// share a look-up.
  func resolve(_ endpoint: Endpoint, completion: @escaping (Answer) -> Void) {
    loop.preconditionOnLoop()
    if names[endpoint] == nil, names.count >= Self.namesMax { names = names.filter { $1.lookUp != nil } }
    guard let name = names[endpoint] ?? (names.count < Self.namesMax ? HostLookupState() : nil),
      name.lookUp != nil || start(endpoint, name)
    else {
      return completion(.failure(.cannotResolve(host: endpoint.host, reason: "there is no thread left")))
    }
    names[endpoint] = name
    lastNumber += 1
    let wait = name.known == nil ? Self.timeoutMilliseconds : Self.graceMilliseconds
    let timer = loop.schedule(after: wait) { [self, lastNumber] in endWait(lastNumber, for: endpoint) }
    name.waiters.append(Waiter(number: lastNumber, timer: timer, completion: completion))
  }

  private func start(_ endpoint: Endpoint, _ name: HostLookupState) -> Bool {
    let isStarted = SystemThread.start { [self] in
      let answer = ask(endpoint)
      loop.async { self.finish(endpoint, answer) }
    }
    guard isStarted else { return false }
    name.lookUp = loop.schedule(after: Self.slowMilliseconds) { [self] in
      warn(of: endpoint, "looking up the host '\(endpoint.host)' takes more than a second")
    }
    return true
  }

  private func endWait(_ number: Int, for endpoint: Endpoint) {
    guard let name = names[endpoint], let position = name.waiters.firstIndex(where: { $0.number == number })
    else { return }
    let silence = TransportError.cannotResolve(host: endpoint.host, reason: "the resolver does not answer")
    name.waiters.remove(at: position).completion(name.known.map { .success($0) } ?? .failure(silence))
  }

  private func finish(_ endpoint: Endpoint, _ answer: Answer) {
    guard let name = names[endpoint] else { return }
    name.lookUp?.cancel()
    name.lookUp = nil
    switch answer {
    case .success(let addresses): name.known = addresses
    case .failure(let error):
      // If the name is gone, its former address may belong to another node by now.
      let outage = TransportError.cannotResolve(host: endpoint.host, reason: Self.outageReason)
      if error != outage { name.known = nil }
      warn(of: endpoint, "\(error)")
    }
    let (waiters, result) = (name.waiters, name.known.map { .success($0) } ?? answer)
    name.waiters = []
    for waiter in waiters {
      waiter.timer.cancel()
      waiter.completion(result)
    }
  }

  /// The system's reason if no name server answers.
  static var outageReason: String { String(cString: gai_strerror(EAI_AGAIN)) }

  private func warn(of endpoint: Endpoint, _ text: String) {
    guard let name = names[endpoint] else { return }
    if let last = name.warnedAt, loop.milliseconds < last + Self.warningPauseMilliseconds { return }
    name.warnedAt = loop.milliseconds
    warn(name.known == nil ? text : "\(text); its last address stays in use")
  }
}
