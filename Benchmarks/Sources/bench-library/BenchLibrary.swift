import Foundation
import RaftReplica

/// Runs three durable replicas, and callers at their leader. Benchmarks/libraries/__main__.py measures it, and
/// describes its arguments and its input.
@main
struct BenchLibrary {
  let mode: String
  let bytes: Int
  let directory: String
  let addresses: [String]
  let load: Load

  static func main() async throws {
    let words = CommandLine.arguments
    guard words.count >= 6, let bytes = Int(words[2]), let callers = Int(words[3]), let port = Int(words[5]),
      bytes >= 16, callers > 0, words.count == 6 || words[6...] == ["stepped"]
    else { fail("usage: bench-library MODE BYTES CALLERS DIRECTORY PORT [stepped]") }
    let bench = BenchLibrary(
      mode: words[1], bytes: bytes, directory: words[4], addresses: (0..<3).map { "127.0.0.1:\(port + $0)" },
      load: Load(callers: callers, isStepped: words.count > 6, isReading: words[1] == "read"))
    switch bench.mode {
    case "bytes": try await bench.runBytes()
    case "deposit": try await bench.runLedger()
    case "transfer", "keyed": try await bench.runBank()
    default: try await bench.runCounter()
    }
  }

  private func runCounter() async throws {
    var options = ReplicaOptions()
    options.servesClients = mode == "remote"
    let (replicas, leader) = try await cluster { [options] address, store in
      try await Replica.start(Counter(), at: address, peers: addresses, store: store, options: options)
    }
    let payload = [UInt8](repeating: 0x5A, count: bytes - 16)
    switch mode {
    case "write" where payload.isEmpty:
      try await load.run { caller, _ in try await leader.propose(Add(amount: 1, caller: caller)) }
    case "write":
      try await load.run { caller, _ in
        try await leader.propose(AddWithPayload(amount: 1, caller: caller, payload: payload))
      }
    case "codable" where payload.isEmpty:
      try await load.run { caller, _ in try await leader.propose(CodedAdd(amount: 1, caller: caller)) }
    case "bulk" where payload.isEmpty:
      try await load.run(perCall: load.callers) { _, _ in
        let commands = (0..<load.callers).map { Add(amount: 1, caller: $0) }
        return try await leader.propose(contentsOf: commands).reduce(0) { try max($0, $1.get()) }
      }
    case "remote" where payload.isEmpty:
      let client = try await ReplicaClient<Counter>([leader.address])
      try await load.run { caller, _ in try await client.propose(Add(amount: 1, caller: caller)) }
      await client.close()
    case "read": try await load.run { _, _ in try await leader.read { $0.total } }
    default: fail("there is no mode '\(mode)' for \(bytes) bytes")
    }
    try await finish(replicas) { try await $0.read { $0.total } }
  }

  private func runLedger() async throws {
    let (replicas, leader) = try await cluster { address, store in
      try await Replica.start(Ledger(), at: address, peers: addresses, store: store)
    }
    let accounts = (0..<load.callers).map { "customer-\($0)" }
    try await load.run { caller, _ in try await leader.propose(Deposit(account: accounts[caller], amount: 1))
    }
    try await finish(replicas) { try await $0.read { $0.balances.reduce(0) { $0 + $1.value } } }
  }

  private func runBank() async throws {
    let (replicas, leader) = try await cluster { address, store in
      try await Replica.start(Bank(), at: address, peers: addresses, store: store)
    }
    try await leader.propose(OpenAccounts())
    let isKeyed = mode == "keyed"
    try await load.run { caller, number in
      try await leader.propose(
        Transfer(mixing: caller, number), idempotencyKey: isKeyed ? "\(caller)-\(number)" : nil
      ).number
    }
    try await finish(replicas) { try await $0.read { $0.transfers } }
  }

  private func runBytes() async throws {
    let (replicas, leader) = try await cluster { address, store in
      try await Replica.start(ByteCounter(), at: address, peers: addresses, store: store)
    }
    let command = [1] + Bytes(repeating: 0x5A, count: bytes - 1)
    try await load.run { _, _ in Int(try await leader.propose(command)) }
    try await finish(replicas) { Int(try await $0.read(())) }
  }

  private func cluster<Machine>(_ start: (String, ReplicaStore) async throws -> Replica<Machine>) async throws
    -> (replicas: [Replica<Machine>], leader: Replica<Machine>)
  {
    var replicas: [Replica<Machine>] = []
    for (number, address) in addresses.enumerated() {
      replicas.append(try await start(address, .folder("\(directory)/\(number)")))
    }
    for replica in replicas { try await replica.ready() }
    for replica in replicas where await replica.status().leaderAddress == replica.address {
      return (replicas, replica)
    }
    fail("the cluster has no leader")
  }

  /// Checks that each replica has applied each acknowledged command once, and stops them.
  private func finish<Machine>(_ replicas: [Replica<Machine>], total: (Replica<Machine>) async throws -> Int)
    async throws
  {
    for replica in replicas {
      let (found, expected) = (try await total(replica), load.commands)
      if found != expected { fail("a counter is \(found) after \(expected) acknowledged commands") }
    }
    for replica in replicas { await replica.stop() }
  }
}

func fail(_ reason: String) -> Never {
  FileHandle.standardError.write(Data("\(reason)\n".utf8))
  exit(1)
}
