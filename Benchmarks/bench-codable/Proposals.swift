import Foundation
import RaftServer

/// Measures the rate of `Replica.propose` for a small `Codable` command, at the leader of three databases in this process.
///
/// This file uses only the public API of the previous release, so that it can also be built against that one.
enum Proposals {
  private struct Accounts: CodableStateMachine {
    enum Command: Codable {
      case deposit(account: String, amount: Int)
    }

    var balances: [String: Int] = [:]

    mutating func apply(_ command: Command, at context: ApplyContext) -> Int {
      switch command {
      case .deposit(let account, let amount):
        balances[account, default: 0] += amount
        return balances[account, default: 0]
      }
    }
  }

  /// Takes the arguments `propose FOLDER PORT SECONDS TASKS...`, and prints a line for each number of tasks.
  static func run(_ arguments: [String]) async throws {
    let numbers = arguments.dropFirst(2).map { Int($0) ?? 0 }
    guard arguments.first == "propose", numbers.count >= 3, numbers.allSatisfy({ $0 > 0 }) else {
      print("usage: propose FOLDER PORT SECONDS TASKS...; the nodes use three ports from PORT on")
      exit(64)
    }
    let folder = "\(arguments[1])/proposals-\(UUID())"
    try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(atPath: folder) }
    let addresses = (0..<3).map { "127.0.0.1:\(numbers[0] + $0)" }
    var replicas: [CodableReplica<Accounts>] = []
    for (node, address) in addresses.enumerated() {
      replicas.append(
        try await Replica.start(
          Accounts(), at: address, peers: addresses, store: .folder("\(folder)/\(node)")))
    }
    for replica in replicas { try await replica.ready() }
    // A new cluster first raises its feature level, and prepares its files.
    _ = try await rate(at: replicas[0], tasks: 1, for: .seconds(1))
    for tasks in numbers.dropFirst(2) {
      guard let leader = replicas.first(where: \.isLeader) else { throw ReplicaError.notExecuted(.noLeader) }
      let rate = try await rate(at: leader, tasks: tasks, for: .seconds(numbers[1]))
      print("propose-\(tasks) \(Int(rate)) per second")
    }
    for replica in replicas { await replica.stop() }
  }

  private static func rate(
    at replica: CodableReplica<Accounts>, tasks: Int, for duration: Duration
  ) async throws -> Double {
    let start = ContinuousClock.now
    let total = try await withThrowingTaskGroup(of: Int.self) { group in
      for task in 0..<tasks {
        group.addTask {
          let (account, end) = ("account \(task)", start + duration)
          var count = 0
          while ContinuousClock.now < end {
            try await replica.propose(.deposit(account: account, amount: count))
            count += 1
          }
          return count
        }
      }
      return try await group.reduce(0, +)
    }
    return Double(total) / (start.duration(to: .now) / .seconds(1))
  }
}
