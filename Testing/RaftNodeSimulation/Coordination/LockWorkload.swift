import RaftKV
import RaftTesting

/// Three clients count under one lock. Holders never overlap, each gets its turns, and a watch of the count has no gap.
///
/// `@unchecked Sendable` because it is confined to the cluster's thread.
final class LockWorkload: @unchecked Sendable {
  private let cluster: TestCluster<KeyValueStore>
  private var holderCount = 0
  private var hasOverlap = false
  private var tokens: [UInt64] = []
  private var counts: [Int64] = []

  init(on cluster: TestCluster<KeyValueStore>) { self.cluster = cluster }

  func run() async throws {
    let observer = try await cluster.connectWithRetries()
    let watch = try await observer.watch("count", as: Int64.self).started()
    try await withThrowingTaskGroup(of: Void.self) { group in
      group.addTask { try await Self.follow(watch) }
      for _ in 0..<3 { group.addTask { try await self.contend() } }
      try await group.waitForAll()
    }
    try CoordinationViolation.unless(!hasOverlap, "two clients held the lock at once")
    try CoordinationViolation.unless(tokens == Set(tokens).sorted(), "the tokens don't rise: \(tokens)")
    try CoordinationViolation.unless(counts == Set(counts).sorted(), "the counts don't rise: \(counts)")
    try await cluster.settle()
    let state = try await observer.withLock("job") { _ in
      try await LockHolderAndWaiters(of: "job", in: observer)
    }
    try CoordinationViolation.unless(state.isHeld && state.holder != nil, "the holder isn't shown")
  }

  private static func follow(_ watch: KeyValueWatch<Int64>) async throws {
    var events = watch.makeAsyncIterator()
    do {
      for count in 1...6 as ClosedRange<Int64> {
        let value = try await events.next()?.value
        try CoordinationViolation.unless(
          value == count, "the watch reports \(value ?? 0) instead of \(count)")
      }
    } catch let error as KeyValueError where error.code == .historyLost {}
  }

  /// Takes the lock until it has counted twice under it.
  private func contend() async throws {
    let store = try await cluster.connectWithRetries()
    var doneCount = 0
    while doneCount < 2 {
      do {
        try await store.withLock("job", lease: .seconds(2)) { try await self.count(in: store, holding: $0) }
        doneCount += 1
      } catch let error as KeyValueError where [.lockLost, .timedOut].contains(error.code) {}
    }
  }

  private func count(in store: KeyValueStore, holding token: FencingToken) async throws {
    // The loss of the lock would hide an error from here.
    if holderCount > 0 { hasOverlap = true }
    holderCount += 1
    defer { holderCount -= 1 }
    tokens.append(token.number)
    let count = try await store.fenced(by: token).increment("count")
    counts.append(count)
    try await cluster.advance(by: .milliseconds(80))
  }
}
