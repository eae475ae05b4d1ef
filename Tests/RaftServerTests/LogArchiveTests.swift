import Foundation
import RaftCore
import RaftStore
import RaftTestSupport
import Testing

@testable import RaftReplica
@testable import RaftServer
@testable import RaftStateMachine

/// A machine whose state depends on the order, revision and time of all its commands.
private struct Digest: CodableStateMachine {
  var sum: UInt64 = 0

  mutating func apply(_ command: UInt64, at context: ApplyContext) -> [UInt64] {
    sum = sum &* 1_099_511_628_211 &+ command &+ context.revision &+ context.time
    return [context.revision, sum]
  }
}

@Suite("The stored log", .realTime, .timeLimit(.minutes(10)))
struct LogArchiveTests {
  private func restore(moments count: Int, at address: String) async throws {
    let folder = FileManager.default.temporaryDirectory.appending(path: UUID().uuidString).path
    try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(atPath: folder) }
    var options = ReplicaOptions()
    // Only the schedule keeps the entries in the log, also across a restart.
    (options.servesOperators, options.snapshotEntries, options.retainedEntries) = (true, 1, 1)
    func start(_ name: String) async throws -> Replica<CodableMachine<Digest>> {
      let replica = try await Replica.start(
        Digest(), at: address, store: .folder("\(folder)/\(name)"), options: options)
      try await replica.ready()
      return replica
    }
    var schedule = BackupState.Schedule(place: "file://\(folder)", seconds: 3_600, keep: 3)
    schedule.logSeconds = 3_600
    var replica = try await start("old")
    try await replica.scheduleBackups(schedule)
    while try await replica.backups().storedSpan?.from ?? 0 == 0 {
      try await Task.sleep(for: .milliseconds(20))
    }
    var digests: [[UInt64]] = []
    for _ in 0..<10 {
      // Commands that arrive together share an entry.
      try await withThrowingTaskGroup(of: [UInt64].self) { [replica] group in
        for number in 0..<10 as Range<UInt64> { group.addTask { try await replica.propose(number) } }
        for try await digest in group { digests.append(digest) }
      }
    }
    let end = await replica.status().commitIndex.rawValue
    await replica.stop()
    replica = try await start("old")
    try await replica.scheduleBackups(schedule)
    while try await replica.backups().storedSpan?.stored ?? 0 < end {
      try await Task.sleep(for: .milliseconds(20))
    }
    await replica.stop()
    for number in 1...count {
      let digest = digests[number * 37 % 100]
      try await Replica.restore(
        Digest(), from: schedule.place, to: .before(revision: digest[0] + 1), into: "\(folder)/\(number)",
        at: address)
      replica = try await start("\(number)")
      #expect(try await replica.read { $0.sum } == digest[1])
      await replica.stop()
    }
  }

  @Test("a Codable machine returns to the state that it had")
  func moments() async throws { try await restore(moments: 2, at: reservedAddress()) }

  @Test("a Codable machine returns to each of a hundred states", .long)
  func manyMoments() async throws { try await restore(moments: 100, at: reservedAddress()) }

  @Test("the last backup before the data shrank by half is kept for a week")
  func kept() throws {
    let cases: [(sizes: [UInt64], kept: [String])] = [
      ([1_000, 1_000, 400, 400], ["1"]), ([1_000, 500, 500], []), ([1_000, 700, 450], ["0"]),
      ([1_000, 800, 600, 450], []), ([1_000, 400, 9_000, 10], ["0", "2"]),
    ]
    for (sizes, kept) in cases {
      var history = ArchiveAndRetentionState(place: "p", span: .init(id: 1))
      for (number, bytes) in sizes.enumerated() {
        history.add(.init(name: "\(number)", index: 1, time: 0, bytes: bytes, complaint: ""), keeping: 3)
      }
      let read = try ArchiveAndRetentionState(decoding: history.encoded())
      #expect(read.kept(at: 604_799_999).map(\.backup.name) == kept && read.kept(at: 604_800_000).isEmpty)
    }
  }

  @Test(
    "a change of place, at any step of an accident, doesn't end the keeping", arguments: 1...3, [false, true])
  func moved(step: Int, returns: Bool) throws {
    var (state, revision) = (BackupState(), 0 as UInt64)
    func make(_ change: BackupChange) throws {
      revision += 1
      let isMade = state.make(change, at: revision, revision, datesRetries: true, keepsHistory: true)
      try #require(isMade)
      state = try BackupState(decoding: state.encoded())
    }
    func schedule(_ place: String) throws { try make(.schedule(.init(place: place, seconds: 60, keep: 3))) }
    try schedule("a")
    for (number, bytes) in [1_000 as UInt64, 10, 10, 10].enumerated() {
      if number == step {
        try schedule("b")
        #expect(state.history?.referenceHere == nil, "the log can't continue a backup in another place")
        if returns { try schedule("a") }
      }
      try make(.now)
      try make(.assign(NodeID(1), revision: state.revision))
      try make(
        .succeed(
          run: revision, .init(name: "\(number)", index: revision, time: 0, bytes: bytes, complaint: "")))
    }
    #expect(state.history?.kept.map { [$0.place, $0.backup.name] } == [["a", "0"]])
    try make(.schedule(nil))
    _ = state.pause()
    #expect(state.history?.spared(at: 0).isEmpty == true, "a restored cluster can't keep those of its origin")
  }

  @Test("the last backup of level 6 counts, even if its schedule was turned off")
  func upgraded() {
    var state = BackupState()
    state.success = .init(name: "good", index: 1, time: 0, bytes: 1_000, complaint: "")
    state.prepareHistory(for: .init(place: "p", seconds: 60, keep: 3), at: 2)
    #expect(state.history?.spared(at: 0).map(\.name) == ["good"] && state.history?.referenceHere == nil)
  }

  @Test("notes survive encoding, need level 7, and change only their own span")
  func notes() throws {
    var state = BackupState()
    _ = state.make(
      .schedule(.init(place: "p", seconds: 60, keep: 3)), at: 1, 0, datesRetries: true, keepsHistory: true)
    let cases: [(LogArchiveStateChange, isApplied: Bool)] = [
      (.begin(span: 1, cluster: 7, after: 10), true), (.begin(span: 1, cluster: 7, after: 20), false),
      (.stored(span: 1, through: 30, time: 1), false), (.failed(span: 2, reason: "no"), true),
      (.stored(span: 2, through: 30, time: 1), true), (.stored(span: 2, through: 25, time: 1), false),
      (.trimmed(span: 2, oldest: 5), false), (.dismiss, true),
    ]
    for (note, isApplied) in cases {
      let change = try BackupChange(decoding: BackupChange(note).encoded())
      let result = state.make(change, at: 2, 0, datesRetries: true, keepsHistory: true)
      #expect(change.note == note && change.level == 7 && result == isApplied)
    }
    #expect(try BackupState(decoding: state.encoded()) == state)
  }
}
