import Foundation
import RaftCore
import RaftServer
import RaftStore
import RaftTestSupport
import RaftTransport
import Testing

@testable import RaftReplica

@Suite("A command that a machine can't apply", .long, .realTime)
struct FatalCommandTests {
  private typealias Counter = Replica<DurableMachine<FileCounter>>

  private func start(_ addresses: [String], in folders: [String]) async throws -> [Counter] {
    var options = ReplicaOptions()
    options.electionMilliseconds = steadyElectionMilliseconds
    var replicas: [Counter] = []
    for (address, folder) in zip(addresses, folders) {
      let machine = DurableMachine { try FileCounter(in: $0) }
      replicas.append(
        try await Replica.start(
          machine, at: address, peers: addresses, store: .folder(folder), options: options))
    }
    return replicas
  }

  /// Waits until a replica fails, and stops all. Returns its position and the reason.
  private func awaitFailure(_ replicas: [Counter]) async throws -> (position: Int, reason: String) {
    let first = await withTaskGroup(of: (Int, String)?.self) { group in
      for (position, replica) in replicas.enumerated() {
        group.addTask {
          for await case .storeFailed(let reason) in replica.events { return (position, reason) }
          return nil
        }
      }
      defer { group.cancelAll() }
      return await group.next() ?? nil
    }
    for replica in replicas { await replica.stop() }
    return try #require(first)
  }

  @Test("is cut off, and the commands before it in its entry stay", arguments: [0, 3])
  func cut(position: Int) async throws {
    let (root, addresses) = (try TemporaryDirectory(), try reservedAddresses(3))
    defer { root.remove() }
    var folders = (0..<3).map { "\(root.path)/\($0)" }
    let replicas = try await start(addresses, in: folders)
    for replica in replicas {
      try await replica.ready()
      _ = try await replica.propose(100, timeout: .seconds(600))
    }
    replicas[0].loop.async {
      for amount in Array(repeating: 1, count: position) + [FileCounter.fatalAmount, 10] {
        replicas[0].propose(amount, within: 600_000) { _ in }
      }
    }
    _ = try await awaitFailure(replicas)
    let failure = try await awaitFailure(try await start(addresses, in: folders))
    let folder = folders[failure.position]

    var lines: [String] = []
    _ = CrashingCommandRecorder(in: folder, applied: .zero, end: .zero) { lines.append($0) }
    let revision = try #require(lines.first?.firstMatch(of: /--before (\d+)/).flatMap { UInt64($0.1) })
    #expect(failure.reason.contains("revision \(revision)"))
    #expect(
      "\(ReplicaEvent.storeFailed(reason: failure.reason))".hasPrefix(
        "the node stops: its state machine failed"))
    let report = try OfflineVolumeChecker.report(on: folder, progress: AppliedPositionRecord.lastEntry) { _ in
    }
    #expect(throws: StoppedNodeDirectoryError.self) {
      try CrashingCommandLogSplit(before: revision - 1, in: report)
    }
    let cut = try CrashingCommandLogSplit(before: revision, in: report)
    #expect(cut.mark.position == position)
    _ = try cut.form(at: folder, NodeIdentity(bootstrapAt: addresses[failure.position]))

    folders = folders.map { $0 == folder ? $0 : $0 + "-empty" }
    let recovered = try await start(addresses, in: folders)
    for replica in recovered {
      try await replica.ready()
      #expect(try await replica.propose(0, timeout: .seconds(600)) == 300 + position)
    }
    for replica in recovered { await replica.stop() }
  }

  @Test("a mark goes when its command has run, counts the second time, and outlasts a kill at an earlier one")
  func marks() throws {
    let root = try TemporaryDirectory()
    defer { root.remove() }
    let made = CrashingCommandRecorder(in: root.path, applied: .zero, end: LogIndex(2)) {
      Issue.record("\($0)")
    }
    let witness = try #require(made)
    witness.willRun(in: EntryID(term: Term(1), index: LogIndex(2)), as: Revision(7))
    witness.didDecode(nameOfCommand(Result<String, Never>.success("secret")))
    #expect(try ApplyCrashMarkerFile(in: root.path)[.current]?.title == "revision 7 (success)")
    witness.didRun()
    witness.pause()
    #expect(try ApplyCrashMarkerFile(in: root.path)[.current] == nil)

    let entry = EntryID(term: Term(1), index: LogIndex(3))
    witness.willRun(in: entry, as: Revision(8))
    var lines: [String] = []
    let second = CrashingCommandRecorder(in: root.path, applied: .zero, end: LogIndex(2)) { lines.append($0) }
    #expect(lines.isEmpty)
    second?.willRun(in: entry, as: Revision(8))
    for _ in 0..<2 {
      let next = CrashingCommandRecorder(in: root.path, applied: .zero, end: LogIndex(2)) { lines.append($0) }
      next?.willRun(in: EntryID(term: Term(1), index: LogIndex(1)), as: Revision(6))
    }
    #expect(lines.map { $0.contains("--before 8 ") } == [true, true])
  }
}
