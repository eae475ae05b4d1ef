import Foundation
import RaftCore
import RaftServer
import RaftStore
import RaftSystem

/// Measures the memory of a snapshot of `Codable` records, and the time of a command with `Data`. It ends with status 1
/// if a ratio exceeds its bound. With `stop DIRECTORY`, it measures a clean stop instead, and with other arguments ``Proposals``.
@main
enum BenchCodable {
  private struct Customers: CodableStateMachine {
    struct Record: Codable {
      var name: String
      var email: String
      var balance: Int
      var isActive: Bool
      var tags: [String]
    }

    var records: [Int: Record] = [:]

    mutating func apply(_ id: Int, at context: ApplyContext) {
      records[id] = Record(
        name: "customer number \(id)", email: "customer-\(id)@example.com", balance: id,
        isActive: id % 2 == 0,
        tags: ["group \(id % 100)"])
    }
  }

  private struct Uploads: CodableStateMachine {
    enum Command: Codable {
      case array([UInt8])
      case data(Data)
    }

    var bytes = 0

    mutating func apply(_ command: Command, at context: ApplyContext) {
      switch command {
      case .array(let array): bytes += array.count
      case .data(let data): bytes += data.count
      }
    }
  }

  static func main() async throws {
    let arguments = Array(CommandLine.arguments.dropFirst())
    if arguments.count == 2, arguments[0] == "stop" {
      return try await measureStop(records: 100_000, in: arguments[1])
    }
    guard arguments.isEmpty else { return try await Proposals.run(arguments) }
    let ratios = [
      (
        name: "memory of the snapshot / of the state", value: try measureSnapshot(records: 200_000),
        bound: 0.5
      ),
      (name: "time with Data / with [UInt8]", value: try await measureCommands(bytes: 1_000_000), bound: 2),
    ]
    for ratio in ratios { print("\(ratio.name): \(text(ratio.value)), at most \(ratio.bound)") }
    if !ratios.allSatisfy({ $0.value <= $0.bound }) { exit(1) }
  }

  private static func text(_ number: Double) -> String { String(format: "%.2f", number) }

  /// The most memory that the process has had, in MiB.
  private static var peak: Double {
    #if canImport(Darwin)
    Double(ProcessResourceUsage.current.ru_maxrss) / 0x1p20
    #else
    Double(ProcessResourceUsage.current.ru_maxrss) / 0x1p10
    #endif
  }

  private static func measureSnapshot(records: Int) throws -> Double {
    let empty = peak
    var customers = Customers()
    // Otherwise, the growth of the table would leave a peak below which the snapshot could hide.
    customers.records.reserveCapacity(records)
    for id in 0..<records { customers.apply(id, at: ApplyContext(revision: 1, time: 0)) }
    let applier = Applier(CodableMachine(customers), options: ReplicaOptions())
    let members = try Configuration(voters: [Member(id: NodeID(1), address: "a:1", store: .durable)])
    // Like a store on disk, the draft keeps no chunk in memory.
    let (draft, full) = (SnapshotDraft { _, _ in }, peak)
    let time = try ContinuousClock().measure {
      _ = try applier.write(
        to: draft, IndexedConfiguration(index: .zero, configuration: members), reading: nil)
    }
    let added = peak - full
    print("\(records) records take \(text(full - empty)) MiB")
    print("their snapshot of \(draft.bytes) bytes adds \(text(added)) MiB for \(text(time / .seconds(1))) s")
    return added / (full - empty)
  }

  /// Prints the time of a clean stop, which takes a snapshot.
  private static func measureStop(records: Int, in parent: String) async throws {
    let directory = "\(parent)/stop-\(UUID())"
    defer { try? FileManager.default.removeItem(atPath: directory) }
    var customers = Customers()
    for id in 1..<records { customers.apply(id, at: ApplyContext(revision: 1, time: 0)) }
    let replica = try await Replica.start(customers, at: "127.0.0.1:27849", store: .folder(directory))
    try await replica.ready()
    try await replica.propose(0)
    let time = await ContinuousClock().measure { await replica.stop() }
    print("a clean stop with \(records) records takes \(text(time / .seconds(1))) s")
  }

  private static func measureCommands(bytes: Int) async throws -> Double {
    let replica = try await Replica.start(Uploads(), at: "127.0.0.1:27849", store: .memory())
    try await replica.ready()
    let array = (0..<bytes).map { UInt8(truncatingIfNeeded: $0) }
    let commands: [Uploads.Command] = [.array(array), .data(Data(array))]
    var times: [[Double]] = [[], []]
    for round in 0..<202 {
      let start = ContinuousClock.now
      try await replica.propose(commands[round % 2])
      times[round % 2].append(start.duration(to: .now) / .milliseconds(1))
    }
    await replica.stop()
    let medians = times.map { $0.sorted()[$0.count / 2] }
    print(
      "a command of \(bytes) bytes takes \(text(medians[0])) ms as [UInt8], and \(text(medians[1])) ms as Data"
    )
    return medians[1] / medians[0]
  }
}
