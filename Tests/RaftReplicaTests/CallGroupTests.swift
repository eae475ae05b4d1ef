import Dispatch
import RaftReplica
import RaftTestCluster
import RaftTestSupport
import Synchronization
import Testing

@testable import RaftReplicaSupport

private struct Marks: TypedStateMachine {
  static let commands: [any TypedCommand<Marks>.Type] = [Mark.self]
  var numbers: [Int] = []
}

private struct Mark: TypedCommand {
  static let name = "mark"
  static let hasPlainFields = true
  var number: Int

  func apply(to state: inout Marks, at context: ApplyContext) -> Int {
    state.numbers.append(number)
    return number
  }
}

/// What the callers have been told about their commands.
private final class Verdicts: Sendable {
  private let all = Mutex<[(number: Int, result: Result<Int, any Error>)]>([])

  /// Proposes one command or three, of which some are cancelled, and some have hardly any time.
  func call(_ number: Int, at replica: CodableReplica<Marks>, pause: @escaping @Sendable () async -> Void)
    async
  {
    let timeout: Duration? = number % 7 == 3 ? .milliseconds(1) : nil
    let numbers = (0..<(number % 2 == 0 ? 1 : 3)).map { 3 * number + $0 }
    await withTaskGroup { group in
      group.addTask { [self] in
        var results: [Result<Int, any Error>]
        if numbers.count > 1 {
          results = await replica.propose(contentsOf: numbers.map { Mark(number: $0) }, timeout: timeout)
        } else {
          do {
            results = [.success(try await replica.propose(Mark(number: numbers[0]), timeout: timeout))]
          } catch {
            results = [.failure(error)]
          }
        }
        all.withLock { [results] in $0 += zip(numbers, results).map { ($0, $1) } }
      }
      guard number % 5 < 2 else { return }
      if number % 5 == 1 { await pause() }
      group.cancelAll()
    }
  }

  /// Checks them against the commands that have run, and returns how many succeeded and were ruled out.
  @discardableResult
  func check(_ applied: [Int]) -> (succeeded: Int, ruledOut: Int) {
    var (succeeded, ruledOut) = (0, 0)
    let known = Set(applied)
    #expect(known.count == applied.count)
    for (number, result) in all.withLock({ $0 }) {
      switch result {
      case .success(let reply):
        #expect(reply == number && known.contains(number))
        succeeded += 1
      case .failure(let error):
        #expect(error is ReplicaError)
        guard (error as? ReplicaError)?.mayHaveRun == false else { continue }
        #expect(!known.contains(number))
        ruledOut += 1
      }
    }
    return (succeeded, ruledOut)
  }
}

/// The first of them to return blocks its thread until all others have returned.
private final class Callers: Sendable {
  private let others = DispatchGroup()
  private let isTaken = Mutex(false)

  init(_ count: Int) { for _ in 1..<count { others.enter() } }

  func didReturn() {
    guard !isTaken.withLock({ exchange(&$0, with: true) }) else { return others.leave() }
    #expect(others.wait(timeout: .now() + 30) == .success)
  }
}

private final class QueueExecutor: TaskExecutor, @unchecked Sendable {
  private let queue = DispatchQueue(label: "preferred")
  private let key = DispatchSpecificKey<Bool>()

  init() { queue.setSpecific(key: key, value: true) }

  var isCurrent: Bool { DispatchQueue.getSpecific(key: key) == true }

  func enqueue(_ job: consuming ExecutorJob) {
    let job = UnownedJob(job)
    queue.async { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
  }
}

@Suite("Groups of callers", .timeLimit(.minutes(10)))
struct CallGroupTests {
  private func start() async throws -> [CodableReplica<Marks>] {
    try await startCluster(of: 3) { address, peers in
      try await Replica.start(Marks(), at: address, peers: peers, store: .memory(), options: .steady)
    }
  }

  @Test("a call that is cancelled or times out among others gets the truth, and so do they", .realTime)
  func realThreads() async throws {
    let (replicas, verdicts) = (try await start(), Verdicts())
    await withDiscardingTaskGroup { group in
      for caller in 0..<100 {
        group.addTask {
          for round in 0..<10 {
            await verdicts.call(101 * round + caller, at: replicas[caller % 2]) { await Task.yield() }
          }
        }
      }
    }
    // A replica's writes run in order, so none is left behind these.
    for (position, replica) in replicas.enumerated() {
      try await replica.propose(Mark(number: -1 - position))
    }
    let counts = verdicts.check(try await replicas[2].read { $0.numbers })
    #expect(counts.succeeded > 900 && counts.ruledOut > 0)
    for replica in replicas { await replica.stop() }
  }

  private func search(_ seeds: ClosedRange<UInt64>) async throws {
    try await TestCluster.search(Marks(), seeds: seeds) { cluster in
      let verdicts = Verdicts()
      await withDiscardingTaskGroup { group in
        for caller in 0..<12 {
          group.addTask {
            for round in 0..<3 {
              await verdicts.call(13 * round + caller, at: cluster[caller % 2]) {
                try? await cluster.advance(by: .microseconds(300 * caller))
              }
            }
          }
        }
      }
      while true {
        if let marks = try? await cluster[cluster.leader()].view() {
          verdicts.check(marks.numbers)
          return
        }
        try await cluster.advance(by: .milliseconds(100))
      }
    }
  }

  @Test("the same holds under faults", .tags(.slow))
  func simulated() async throws { try await search(1...10) }

  @Test("the same holds for 1,000 seeds", .long)
  func manySeeds() async throws { try await search(11...1_010) }

  @Test("a caller that prefers an executor is resumed on it", .realTime, arguments: [1, 20])
  func preferredExecutor(callers: Int) async throws {
    let (replicas, executor) = (try await start(), QueueExecutor())
    try await withThrowingDiscardingTaskGroup { group in
      for caller in 0..<callers {
        group.addTask(executorPreference: executor) {
          try await replicas[0].propose(Mark(number: caller))
          #expect(executor.isCurrent)
        }
      }
    }
    for replica in replicas { await replica.stop() }
  }

  @Test("a caller that blocks its thread doesn't hold up the others of its group", .realTime)
  func blockingCaller() async throws {
    let replicas = try await start()
    let callers = Callers(32)
    try await withThrowingDiscardingTaskGroup { group in
      for caller in 0..<32 {
        group.addTask {
          try await replicas[0].propose(Mark(number: caller))
          callers.didReturn()
        }
      }
    }
    for replica in replicas { await replica.stop() }
  }
}
