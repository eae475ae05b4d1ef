import RaftCore
import RaftJSON
import RaftKV
import RaftTesting

/// A watch of a prefix reports only real changes, ends with the current values, and omits none without saying `missed`.
///
/// `@unchecked Sendable` because it is confined to the cluster's thread.
final class WatchWorkload: @unchecked Sendable {
  /// The values of some keys, and the changes that have led to them.
  private struct Record {
    var values: [String: UInt64] = [:]
    var changes: [String] = []

    /// Returns whether the write is a change. Nil deletes the key.
    mutating func write(_ value: UInt64?, to key: String) -> Bool {
      guard values[key] != value else { return false }
      values[key] = value
      changes.append("\(key)=\(value?.description ?? "none")")
      return true
    }
  }

  private static let lastKey = "k/last"

  private let cluster: TestCluster<KeyValueStore>
  private var written = Record()
  private var reported = Record()
  private var hasBegun = false
  private var hasEnded = false
  private var hasMissed = false

  init(on cluster: TestCluster<KeyValueStore>) { self.cluster = cluster }

  func run() async throws {
    try await withThrowingTaskGroup(of: Void.self) { group in
      group.addTask { try await self.follow() }
      group.addTask { try await self.write() }
      try await group.next()
      group.cancelAll()
    }
    try CoordinationViolation.unless(
      hasMissed ? reported.values == written.values : reported.changes == written.changes,
      "the watch reports \(reported.changes) for \(written.changes)")
  }

  private func write() async throws {
    let store = try await cluster.connectWithRetries()
    var random = RandomSource(seed: cluster.seed)
    while !hasBegun { try await cluster.advance(by: .milliseconds(100)) }
    for number in 1...16 as ClosedRange<UInt64> {
      let key = number == 16 ? Self.lastKey : "k/\(random.draw(1...3))"
      let choices: [UInt64?] = [number, number, written.values[key], nil]
      let value: UInt64? = key == Self.lastKey ? number : choices[random.draw(0...3)]
      if let value { try await store.put(value, for: key) } else { try await store.delete(key) }
      _ = written.write(value, to: key)
      try await cluster.advance(by: .milliseconds(random.draw(0...200)))
    }
    while !hasEnded { try await cluster.advance(by: .milliseconds(100)) }
  }

  private func follow() async throws {
    let store = try await cluster.connectWithRetries()
    var follower = KeyPrefixWatcher(of: "k/", in: store) { try self.take($0) }
    try await follower.run(withCurrentValues: true)
  }

  private func take(_ change: KeyPrefixWatcher.Change?) throws {
    guard let change else {
      hasBegun = true
      hasEnded = reported.values[Self.lastKey] != nil
      return
    }
    guard change.kind != .missed else {
      hasMissed = true
      return
    }
    let key = String(decoding: change.key ?? [], as: UTF8.self)
    let isChange = reported.write(change.item?["value"]?.integer(), to: key)
    try CoordinationViolation.unless(
      isChange, "the watch reports \(key) without a change, after \(reported.changes)")
  }
}
