import Dispatch
import RaftCore
import RaftKVClient
import RaftProcess
import RaftSystem
import Synchronization

/// The nodes, login and namespace with which a command uses a `KeyValueStore`.
struct ClientConnectionSettings: Sendable {
  private let node: NodeConnectionOptions
  private var addresses: [String]
  private let namespace: String
  private var options = KeyValueStore.Options()

  /// Takes the options of a command.
  ///
  /// - Parameter lifetime: The milliseconds within which a renewal must get past a silent node.
  init(_ node: NodeConnectionOptions, namespace: String, lifetime: Int? = nil) {
    (self.node, addresses, self.namespace) = (node, node.addresses, namespace)
    (options.timeout, options.learnsMembers) = (.seconds(node.patience), true)
    let share = lifetime.map { $0 / 10 } ?? 1_000
    options.failoverTimeout = .milliseconds(max(250, min(share, 1_000, node.patience * 1_000 / 4)))
  }

  func use<Outcome>(_ body: (KeyValueStore) async throws -> Outcome) async throws -> Outcome {
    let login = PasswordInput.login
    let store = try await waiting {
      try await KeyValueStore.connect(
        to: addresses, security: NodeTLSSettings.ofStore, user: login?.user, password: login?.password ?? "",
        options: options)
    }
    let result = await Result(awaiting: { try await body(store.inNamespace(namespace)) })
    await store.close()
    if case .failure(let error as KeyValueError) = result, error.code == .forbidden {
      let message = "\(error), in \(node.nameInRefusal(of: namespace))"
      let outcome = error.mayHaveBeenApplied ? "unknown" : "not_executed"
      throw NodeError.refused(NodeErrorReply(code: error.code.rawValue, message: message, outcome: outcome))
    }
    return try result.get()
  }

  /// Runs a request that should end soon, and says so if it doesn't.
  func waiting<Value>(for request: () async throws -> Value) async rethrows -> Value {
    let wait = NodeRequestClient.beginWait(for: addresses)
    defer { WaitNotice.end(wait) }
    return try await request()
  }

  /// Says so if the cluster has no leader, for a command whose request may rightly take forever.
  func mentionMissingLeader() {
    let wait = NodeRequestClient.beginWait(for: addresses, expectsAnswer: false)
    DispatchQueue.global().asyncAfter(deadline: .now() + 5) { WaitNotice.end(wait) }
  }

  /// Runs a Redis command, for keys and values that JSON can't hold.
  func command(_ name: String, _ arguments: [Bytes]) throws -> Reply {
    try wait { store in
      try await waiting { try await store.command(bytes: [Bytes(name.utf8)] + arguments) }
    }
  }

  /// Blocks until some work with a store has ended.
  func wait<Outcome: Sendable>(for body: @escaping @Sendable (KeyValueStore) async throws -> Outcome) throws
    -> Outcome
  {
    var patient = self
    patient.addresses = try NodeRequestClient.bestFirst(addresses)
    patient.options.learnsMembers = false
    // Each node gets all of `--patience`, as for a JSON request, because a long value takes its time.
    patient.options.failoverTimeout = options.timeout
    patient.options.timeout = options.timeout * addresses.count
    let outcome = Mutex<Result<Outcome, any Error>>(.failure(CancellationError()))
    let done = DispatchSemaphore(value: 0)
    let finish: @Sendable (Result<Outcome, any Error>) -> Void = { result in
      outcome.withLock { $0 = result }
      done.signal()
    }
    Task.detached(priority: .medium) { [patient] in
      finish(await Result(awaiting: { try await patient.use(body) }))
    }
    done.wait()
    return try outcome.withLock { $0 }.get()
  }
}

extension KeyValueStore {
  /// Warns while the cluster is unavailable, so that a command that waits for it doesn't look healthy.
  func warnOfOutages() {
    reportOutages { obstacle in
      let warning = obstacle.map { "no connection to the cluster (\($0)); still trying" }
      StandardErrorNotices.post("raftnode: \(warning ?? "connected to the cluster again")")
    }
  }
}

extension KeyValueError {
  /// The message in the words of the command line.
  var advice: String {
    if let holder {
      return "\((key ?? "").debugDescription): \(message)\nraftnode: held by \(holder)"
    }
    guard code != .wrongPassword else { return description + PasswordInput.loginAdvice }
    guard code == .loginRequired || code == .tlsRequired else { return description }
    return NodeError.refused(NodeErrorReply(code: code.rawValue, message: message, outcome: "not_executed"))
      .description
  }

  var status: ExitStatus {
    switch code {
    case .lockHeld: .negative
    case .invalidArgument: .usage
    case .timedOut, .tlsFailed: mayHaveBeenApplied ? .refused : .unavailable
    default: .refused
    }
  }
}
