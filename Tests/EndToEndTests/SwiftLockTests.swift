import Foundation
import RaftKV
import Synchronization
import Testing

@testable import RaftSmokeTests

extension EndToEnd {
  @Suite("Eight Swift clients contend for one lock", .tags(.heavy), .timeLimit(.minutes(5)))
  struct SwiftLockTests {
    private static let clientCount = 8
    private static let killCount = 10

    /// The observations of all clients.
    private final class Record: Sendable {
      /// The token of each turn, in the order in which the turns began.
      let tokens = Mutex<[UInt64]>([])
      /// The acknowledged writes of the counter.
      let counts = Mutex<[(count: Int, token: UInt64, client: Int)]>([])
      let losses = Atomic(0)
      let staleWrites = Atomic(0)
      let isOver = Atomic(false)
    }

    @Test("while the leader is killed ten times, fencing tokens only rise and a guarded counter is exact")
    func contention() async throws {
      try await withCluster(of: 3, quickElections, store: .database) { cluster in
        let (record, addresses) = (Record(), cluster.nodes.map(\.address))
        try await withThrowingTaskGroup(of: Void.self) { group in
          for client in 0..<Self.clientCount {
            let order = addresses.indices.map { addresses[($0 + client) % addresses.count] }
            group.addTask { try await contend(as: client, at: order, record) }
          }
          defer { record.isOver.store(true, ordering: .relaxed) }
          try killLeaders(of: cluster, record)
          record.isOver.store(true, ordering: .relaxed)
          try await group.waitForAll()
        }
        let (tokens, counts) = (record.tokens.withLock { $0 }, record.counts.withLock { $0 })
        let byCount = counts.sorted { $0.count < $1.count }
        #expect(zip(tokens, tokens.dropFirst()).allSatisfy { $0 < $1 })
        #expect(zip(byCount, byCount.dropFirst()).allSatisfy { $0.token < $1.token })
        #expect(byCount.map(\.count) == Array(1...counts.count))
        for address in addresses {
          #expect(try await connect(to: [address]).get("counter", as: Int.self) == counts.count)
        }
        print(
          "\(Self.clientCount) clients, \(Self.killCount) leaders killed: \(tokens.count) turns, counter "
            + "\(counts.count), \(record.losses.load(ordering: .relaxed)) locks lost, "
            + "\(record.staleWrites.load(ordering: .relaxed)) writes with old tokens rejected")
      }
    }

    private func connect(to addresses: [String]) async throws -> KeyValueStore {
      var options = KeyValueStore.Options()
      options.timeout = .seconds(60)
      return try await .connect(to: addresses, options: options)
    }

    /// Adds to the counter by reading and writing it, which only the lock makes safe.
    private func contend(as client: Int, at addresses: [String], _ record: Record) async throws {
      let store = try await connect(to: addresses)
      while !record.isOver.load(ordering: .relaxed) {
        do {
          let old = try await store.withLock("counter", lease: .seconds(2)) { token in
            record.tokens.withLock { $0.append(token.number) }
            // This task ignores the loss of the lock, as a paused process would. Only the token stops its write.
            try await Task {
              let count = try await (store.get("counter", as: Int.self) ?? 0) + 1
              try await store.fenced(by: token).put(count, for: "counter")
              record.counts.withLock { $0.append((count, token.number, client)) }
            }.value
            return token
          }
          let stale = await #expect(throws: KeyValueError.self) {
            try await store.fenced(by: old).put(-1, for: "counter")
          }
          #expect(stale?.code == .lockLost)
          record.staleWrites.add(1, ordering: .relaxed)
        } catch let error as KeyValueError where error.code == .lockLost {
          record.losses.add(1, ordering: .relaxed)
        }
      }
      await store.close()
    }

    private func killLeaders(of cluster: ClusterOfProcesses, _ record: Record) throws {
      func awaitTurns() throws {
        let goal = record.counts.withLock { $0.count } + 16
        try eventually("the counter reaches \(goal)", within: 60) {
          record.counts.withLock { $0.count } >= goal
        }
      }
      var term = -1
      for _ in 0..<Self.killCount {
        try awaitTurns()
        let leader = try cluster.awaitLeader(after: term)
        term = leader.term
        try leader.node.end(by: SIGKILL)
        try leader.node.startAgain()
      }
      try awaitTurns()
      try eventually("every client has had a turn", within: 60) {
        record.counts.withLock { Set($0.map(\.client)).count } == Self.clientCount
      }
    }
  }
}
