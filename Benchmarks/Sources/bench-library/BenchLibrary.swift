import Foundation
import RaftReplica
import Synchronization

/// Runs three durable replicas of a counter, and callers at their leader. Benchmarks/libraries/__main__.py measures it, and
/// describes its arguments and its input.
@main
struct BenchLibrary {
  private static let acknowledged = Atomic(0)
  private static let isEnding = Atomic(false)

  let mode: String
  let bytes: Int
  let callers: Int
  let directory: String
  let addresses: [String]

  static func main() async throws {
    let words = CommandLine.arguments
    guard words.count == 6, let bytes = Int(words[2]), let callers = Int(words[3]), let port = Int(words[5]),
      bytes >= 16, callers > 0
    else { fail("usage: bench-library write|bulk|read|bytes BYTES CALLERS DIRECTORY PORT") }
    let bench = BenchLibrary(
      mode: words[1], bytes: bytes, callers: callers, directory: words[4],
      addresses: (0..<3).map { "127.0.0.1:\(port + $0)" })
    if bench.mode == "bytes" { try await bench.runBytes() } else { try await bench.runTyped() }
  }

  private static func fail(_ reason: String) -> Never {
    FileHandle.standardError.write(Data("\(reason)\n".utf8))
    exit(1)
  }

  private func runTyped() async throws {
    let (replicas, leader) = try await cluster { address, store in
      try await Replica.start(Counter(), at: address, peers: addresses, store: store)
    }
    let payload = [UInt8](repeating: 0x5A, count: bytes - 16)
    switch mode {
    case "write" where payload.isEmpty:
      try await load { caller in try await leader.propose(Add(amount: 1, caller: caller)) }
    case "write":
      try await load { caller in
        try await leader.propose(AddWithPayload(amount: 1, caller: caller, payload: payload))
      }
    case "bulk" where payload.isEmpty:
      try await load(perCall: callers) { _ in
        let commands = (0..<callers).map { Add(amount: 1, caller: $0) }
        return try await leader.propose(contentsOf: commands).reduce(0) { try max($0, $1.get()) }
      }
    case "read": try await load { _ in try await leader.read { $0.total } }
    default: Self.fail("there is no mode '\(mode)' for \(bytes) bytes")
    }
    for replica in replicas { check(try await replica.read { $0.total }) }
    for replica in replicas { await replica.stop() }
  }

  private func runBytes() async throws {
    let (replicas, leader) = try await cluster { address, store in
      try await Replica.start(ByteCounter(), at: address, peers: addresses, store: store)
    }
    let command = [1] + Bytes(repeating: 0x5A, count: bytes - 1)
    try await load { _ in Int(try await leader.propose(command)) }
    for replica in replicas { check(Int(try await replica.read(()))) }
    for replica in replicas { await replica.stop() }
  }

  private func cluster<Machine>(_ start: (String, ReplicaStore) async throws -> Replica<Machine>) async throws
    -> (replicas: [Replica<Machine>], leader: Replica<Machine>)
  {
    var replicas: [Replica<Machine>] = []
    for (number, address) in addresses.enumerated() {
      replicas.append(try await start(address, .folder("\(directory)/\(number)")))
    }
    for replica in replicas { try await replica.ready() }
    guard let leader = replicas.first(where: \.isLeader) else { Self.fail("the cluster has no leader") }
    return (replicas, leader)
  }

  /// Repeats a call in each caller's task, until the input ends.
  ///
  /// - Parameter call: Makes `perCall` requests, and returns the counter after the last.
  private func load(perCall: Int = 1, _ call: @escaping @Sendable (_ caller: Int) async throws -> Int)
    async throws
  {
    Thread.detachNewThread {
      while readLine() != nil {
        FileHandle.standardOutput.write(Data("\(Self.acknowledged.load(ordering: .relaxed))\n".utf8))
      }
      Self.isEnding.store(true, ordering: .relaxed)
    }
    let growth = mode == "read" ? 0 : perCall
    try await withThrowingDiscardingTaskGroup { group in
      for caller in 0..<callers / perCall {
        group.addTask {
          var last = 0
          while !Self.isEnding.load(ordering: .relaxed) {
            let total = try await call(caller)
            if total < last + growth { Self.fail("a reply lacks an earlier command of its caller") }
            last = total
            Self.acknowledged.add(perCall, ordering: .relaxed)
          }
        }
      }
    }
  }

  private func check(_ total: Int) {
    let expected = mode == "read" ? 0 : Self.acknowledged.load(ordering: .relaxed)
    if total != expected { Self.fail("a counter is \(total) after \(expected) acknowledged commands") }
  }
}
