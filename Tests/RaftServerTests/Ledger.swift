import RaftServer

/// A list of words, as a machine that only has `apply`.
struct Ledger: CodableStateMachine {
  enum Command: Codable, Equatable {
    case add(String)
    case clear
  }

  var words: [String] = []

  mutating func apply(_ command: Command, at context: ApplyContext) -> Int? {
    guard case .add(let word) = command else {
      words = []
      return nil
    }
    words.append(word)
    return words.count
  }

  /// Starts replicas at consecutive ports, and waits until they are ready.
  static func cluster(of count: Int, base: Int, options: ReplicaOptions = .init()) async throws
    -> [CodableReplica<Ledger>]
  {
    let addresses = (0..<count).map { "127.0.0.1:\(base + $0)" }
    var replicas: [CodableReplica<Ledger>] = []
    for address in addresses {
      replicas.append(try await Replica.start(Ledger(), at: address, peers: addresses, options: options))
    }
    for replica in replicas { try await replica.ready() }
    return replicas
  }
}

/// Waits until a replica's status meets a condition. It checks again after each event.
func awaitStatus<Machine>(of replica: Replica<Machine>, _ isMet: (NodeStatus) -> Bool) async {
  var events = replica.events().makeAsyncIterator()
  while !isMet(await replica.status()), await events.next() != nil {}
}
