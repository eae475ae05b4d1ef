import Foundation
import Synchronization

@testable import RaftSmokeTests

/// Clients that write and read through all nodes of a changing cluster.
final class SoakClients: Sendable {
  typealias Operation = SoakRecord.Operation

  private let cluster: SoakCluster
  private let record: SoakRecord
  private let pauses: MachinePauses
  private let seed: UInt64

  init(of cluster: SoakCluster, _ record: SoakRecord, _ pauses: MachinePauses, seed: UInt64) {
    self.cluster = cluster
    self.record = record
    self.pauses = pauses
    self.seed = seed
  }

  /// Runs clients concurrently until the record says that it's time to stop.
  func run(count: Int) async {
    await withTaskGroup(of: Void.self) { group in
      for number in 0..<count { group.addTask { self.run(number) } }
    }
  }

  /// Runs one client. Clients with even numbers stay with a node while it serves them, and the others change
  /// nodes every few operations. After a failure, the client immediately tries another node.
  private func run(_ number: Int) {
    var random = SeededRandom(seed: seed &+ UInt64(number) &* 0x9E37_79B9)
    var connection: (client: SocketClient, address: String)?
    var written = 0
    // The time of the first attempt since the last success, and the failures since then.
    var since: UInt64?
    var foundProblems: [String] = []
    while let epoch = record.begin() {
      let start = monotonicNanoseconds()
      let begun = since ?? start
      since = begun
      let key = "\(epoch)-\(Int.random(in: 0..<SoakRecord.keysPerEpoch, using: &random))"
      written += 1
      let action = Self.action("\(number)-\(written)", &random)
      var attempt = Attempt(
        Operation(key: key, action: action, start: start, ending: .unknown, client: number))
      if connection == nil, let node = cluster.serving.randomElement(using: &random) {
        connection = (try? node.connect(patience: 5)).map { ($0, node.address) }
        if connection == nil { attempt.finding = "\(node.address) cannot be reached" }
      }
      if let connection { attempt.run(over: connection.client) }
      record.end(epoch, connection == nil ? nil : attempt.known)
      if let finding = attempt.finding {
        let milliseconds = (start - begun) / 1_000_000
        foundProblems.append("after \(milliseconds) ms, \(connection?.address ?? "nobody"): \(finding)")
        connection = nil
        usleep(1_000)
        continue
      }
      record.note(
        insisted: waited(since: begun),
        "client \(number), through \(connection?.address ?? ""), at \(Date()): \(foundProblems.joined(separator: "; "))"
      )
      (since, foundProblems) = (nil, [])
      if !number.isMultiple(of: 2), Int.random(in: 0..<64, using: &random) == 0 { connection = nil }
      // Keeps the load below the machine's capacity, even if the machine is busy with something else. Long
      // delays should come from the cluster, and not from a queue for the CPU.
      usleep(UInt32(min(50_000, max(5_000, 4 * (monotonicNanoseconds() - start) / 1_000))))
    }
    guard let since else { return }
    record.note(
      insisted: waited(since: since),
      "client \(number), at the end: \(foundProblems.joined(separator: "; "))")
  }

  /// The time that a client has waited for the cluster.
  private func waited(since start: UInt64) -> UInt64 {
    let duration = monotonicNanoseconds() - start
    return duration - min(duration, pauses.length(since: start))
  }

  /// A random operation. One write in sixteen is large, so that the log is soon compacted.
  private static func action(_ token: String, _ random: inout SeededRandom) -> Operation.Action {
    switch Int.random(in: 0..<20, using: &random) {
    case 0: .write(nil)
    case 1..<10: .write("\(token)-\(Int.random(in: 0..<16, using: &random) == 0 ? 16_384 : 16)")
    default: .read(nil)
    }
  }

  /// Reads a key through any node that responds.
  func read(_ key: String, through nodes: [NodeProcess]? = nil) throws -> Operation {
    try eventually("\(key) is read") {
      guard let node = (nodes ?? cluster.serving).randomElement(),
        let client = try? node.connect(patience: 5)
      else { return nil }
      var attempt = Attempt(
        Operation(
          key: key, action: .read(nil), start: monotonicNanoseconds(), ending: .unknown, client: -1))
      attempt.run(over: client)
      return attempt.finding == nil ? attempt.operation : nil
    }
  }
}

/// One attempt at an operation.
///
/// A value in the history is just its token. The actual value is the token followed by as many bytes as the
/// number at its end says. This keeps histories small while the values are large.
private struct Attempt {
  var operation: SoakRecord.Operation
  /// The reason for the failure.
  var finding: String?

  init(_ operation: SoakRecord.Operation) { self.operation = operation }

  private var isWrite: Bool { if case .write = operation.action { true } else { false } }

  /// The operation, if its outcome tells anything.
  var known: SoakRecord.Operation? { isWrite || finding == nil ? operation : nil }

  mutating func run(over client: SocketClient) {
    let request =
      switch operation.action {
      case .write(let value?): Request.put(operation.key, "\"\(Self.padded(value))\"")
      case .write(nil): Request.delete(operation.key)
      case .read: Request.get(operation.key)
      case .replace, .increment: preconditionFailure("a soak puts, deletes and gets")
      }
    do {
      let answer = try client.ask(request)
      let end = monotonicNanoseconds()
      guard answer.isSuccess else {
        finding = answer.refusal.map { "\($0.code), \($0.message)" } ?? answer.description
        if isWrite, answer.refusal?.isNotExecuted == true { operation.ending = .notExecuted }
        return
      }
      operation.ending = .acknowledged(at: end)
      if !isWrite { operation.action = .read(Self.token(of: answer.value)) }
    } catch {
      finding = "\(error)"
    }
  }

  private static func padded(_ value: String) -> String {
    value + " " + String(repeating: "=", count: Int(value.split(separator: "-").last ?? "") ?? 0)
  }

  /// The token of a value, as in the history. Text in any other form is returned unchanged, and matches no
  /// value in the history.
  private static func token(of text: String?) -> String? {
    guard let text, text != "null" else { return nil }
    let value = String(text.dropFirst().dropLast())
    guard let token = value.split(separator: " ").first.map(String.init), padded(token) == value else {
      return value
    }
    return token
  }
}
