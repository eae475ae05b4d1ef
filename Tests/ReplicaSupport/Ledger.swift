import RaftReplica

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

  static func cluster(of count: Int, options: ReplicaOptions = .steady) async throws -> [CodableReplica<
    Ledger
  >] {
    try await startCluster(of: count) {
      try await Replica.start(Ledger(), at: $0, peers: $1, store: .memory(), options: options)
    }
  }
}

/// A machine that takes the commands of ``Ledger``, and decodes from any fields.
struct Motto: CodableStateMachine {
  var motto: String?
  mutating func apply(_ command: Ledger.Command, at context: ApplyContext) { motto = "\(command)" }
}
