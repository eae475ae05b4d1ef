import Foundation
import RaftServer
import RaftStore
import Synchronization

/// What one process has measured. Times are in seconds, and sizes in MiB.
struct Figures: Codable {
  var start = 0.0
  var stop = 0.0
  var startMemory = 0.0
  var peakMemory = 0.0
  /// The time per transfer: with 1 caller and with 64 among the busy accounts, and with 64 among all.
  var lone = 0.0
  var busy = 0.0
  var spread = 0.0
  /// The longest wait of a write: without other work, and during a snapshot, a check and a read of all rows.
  var waits: [Double] = []
}

/// One life of a durable replica, which is the only member of its cluster.
struct LedgerRun<State: Ledger>: Sendable {
  /// The number of accounts whose rows stay in memory with any store.
  static var busyAccounts: Int { 10_000 }

  let accounts: Int
  let store: ReplicaStore
  /// The number of idempotency keys to fill in. If there are any, every 16th measured transfer has a key too.
  var keys = 0

  private func start() async throws -> CodableReplica<State> {
    let replica = try await Replica.start(State(), at: "127.0.0.1:0", store: store)
    try await replica.ready()
    return replica
  }

  func fill() async throws -> Figures {
    let replica = try await start()
    for first in stride(from: 0, to: accounts, by: 2_000) {
      try await replica.propose(Open<State>(ids: first..<min(first + 2_000, accounts)))
    }
    for first in stride(from: 0, to: keys, by: 10_000) {
      let transfers = (0..<min(10_000, keys - first)).map { Transfer<State>(from: $0, to: $0, amount: 1) }
      for result in await replica.propose(contentsOf: transfers, idempotencyKey: "\(first)") {
        try result.get()
      }
    }
    await replica.stop()
    return Figures(peakMemory: Self.peakMemory)
  }

  func measure() async throws -> Figures {
    var (figures, begin) = (Figures(), ContinuousClock.now)
    let replica = try await start()
    (figures.start, figures.startMemory) = (begin.duration(to: .now) / .seconds(1), Self.peakMemory)
    figures.busy = try await medianCost(at: replica, callers: 64, among: Self.busyAccounts)
    figures.lone = try await medianCost(at: replica, callers: 1, among: Self.busyAccounts)
    figures.spread = try await medianCost(at: replica, callers: 64, among: accounts)
    for work in backgroundWork(at: replica) {
      figures.waits.append(try await transfer(at: replica, callers: 4, among: accounts, during: work).wait)
    }
    begin = .now
    await replica.stop()
    (figures.stop, figures.peakMemory) = (begin.duration(to: .now) / .seconds(1), Self.peakMemory)
    return figures
  }

  private func medianCost(at replica: CodableReplica<State>, callers: Int, among range: Int) async throws
    -> Double
  {
    var costs: [Double] = []
    for _ in 0..<5 {
      let round = try await transfer(at: replica, callers: callers, among: range) {
        try await Task.sleep(for: .milliseconds(300))
      }
      costs.append(round.cost)
    }
    return costs.sorted()[2]
  }

  private func backgroundWork(at replica: CodableReplica<State>) -> [@Sendable () async throws -> Void] {
    let idle: @Sendable () async throws -> Void = { try await Task.sleep(for: .seconds(1)) }
    let snapshot: @Sendable () async throws -> Void = {
      guard case .durable(let volume) = store else { return }
      try await replica.saveSnapshot(to: "\(volume.path).snapshot")
    }
    let check: @Sendable () async throws -> Void = {
      while await replica.status().checks?.isRunning == true { try await Task.sleep(for: .milliseconds(20)) }
      let index = try await replica.checkStates()
      while await replica.status().checks?.complete?.index ?? .zero < index {
        try await Task.sleep(for: .milliseconds(20))
      }
    }
    let read: @Sendable () async throws -> Void = {
      let view = try await replica.view()
      // On a thread of the callers, it would hold up those, whatever the replica does.
      let total = await withCheckedContinuation { done in
        Thread.detachNewThread { done.resume(returning: view.total) }
      }
      guard total == 1_000 * accounts else { throw StoreError.corrupt("the accounts hold \(total)") }
    }
    return [idle, snapshot, check, read]
  }

  /// Proposes transfers until some work ends. Returns the time per transfer, and the longest wait.
  private func transfer(
    at replica: CodableReplica<State>, callers: Int, among range: Int,
    during work: @Sendable () async throws -> Void
  ) async throws -> (cost: Double, wait: Double) {
    try await withThrowingTaskGroup(of: (count: Int, wait: Duration).self) { group in
      let (begin, end) = (ContinuousClock.now, EndOfWork())
      for _ in 0..<callers {
        group.addTask {
          var (random, count, wait) = (RandomSource(seed: .random(in: 0 ... .max)), 0, Duration.zero)
          while !end.hasCome {
            let ids = (Int(random.next() % UInt64(range)), Int(random.next() % UInt64(range)))
            let key = keys > 0 && count % 16 == 0 ? "\(random.next())" : nil
            let start = ContinuousClock.now
            try await replica.propose(Transfer<State>(from: ids.0, to: ids.1, amount: 1), idempotencyKey: key)
            (count, wait) = (count + 1, max(wait, start.duration(to: .now)))
          }
          return (count, wait)
        }
      }
      do {
        defer { end.hasCome = true }
        try await work()
      }
      let all = try await group.reduce((0, Duration.zero)) { ($0.0 + $1.0, max($0.1, $1.1)) }
      return (begin.duration(to: .now) / .seconds(1) / Double(all.0), all.1 / .seconds(1))
    }
  }

  private static var peakMemory: Double {
    var usage = rusage()
    #if canImport(Darwin)
    getrusage(RUSAGE_SELF, &usage)
    return Double(usage.ru_maxrss) / 0x1p20
    #else
    getrusage(RUSAGE_SELF.rawValue, &usage)
    return Double(usage.ru_maxrss) / 0x1p10
    #endif
  }
}

private final class EndOfWork: Sendable {
  private let flag = Atomic(false)

  var hasCome: Bool {
    get { flag.load(ordering: .relaxed) }
    set { flag.store(newValue, ordering: .relaxed) }
  }
}
