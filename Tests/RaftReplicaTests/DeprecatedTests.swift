import Foundation
import RaftCore
import RaftReplica
import RaftTestSupport
import Testing

/// A machine as it was written for version 0.2.
private struct FormerMachine: StateMachine {
  var resumed: LogIndex?

  @available(*, deprecated)
  mutating func apply(_ command: Int, at context: ApplyContext) -> UInt64 { context.logIndex.rawValue }
  func read(_ query: Void) -> [LogIndex?] { [] }
  func read(_ query: Void, at index: LogIndex) -> [LogIndex?] { [index, resumed] }
  mutating func resume(after index: LogIndex) { resumed = index }
  func snapshot(into writer: inout SnapshotWriter) { writer.write(0) }
  mutating func restore(from reader: inout SnapshotReader) throws(MalformedBytes) {
    _ = try reader.read(Int.self)
  }
}

@Suite("Programs for version 0.2", .realTime)
struct DeprecatedTests {
  @Test("a machine is told the position of each command and of each read, and where it resumes")
  func machine() async throws {
    let replica = try await Replica.start(FormerMachine(), at: reservedAddress())
    try await replica.ready()
    let (first, second) = (try await replica.propose(1), try await replica.propose(2))
    #expect(first < second)
    #expect(try await replica.read(()).first == LogIndex(second))
    await replica.stop()

    func resume(_ machine: inout some StateMachine, after revision: UInt64) {
      machine.resume(after: revision)
    }
    var machine = FormerMachine()
    resume(&machine, after: 7)
    #expect(machine.resumed == LogIndex(7))
  }

  @available(*, deprecated)
  @Test("the progress of a member is made of its properties, and can be set")
  func progress() {
    var member = ReplicaStatus.MemberStatus()
    #expect(member.progress == nil)
    (member.matchIndex, member.isCaughtUp, member.silenceMilliseconds) = (LogIndex(9), true, 30)
    #expect(member.progress?.matchIndex == LogIndex(9))
    for replication in [PeerStatus.Replication.needsSnapshot, .snapshot(sent: 1, bytes: 2), .pipeline] {
      member.progress?.replication = replication
      #expect(member.progress?.replication == replication)
    }
    member.progress = nil
    #expect(member == NodeStatus.MemberStatus())
  }

  @available(*, deprecated)
  @Test("a hint lists the members in today's file, and none without a file")
  func hint() throws {
    let file = FileManager.default.temporaryDirectory.appending(path: "members-\(UUID().uuidString)")
    #expect(try MemberHint(at: file.path).members == [])
    try "# Members.\n10.0.0.1:1\n10.0.0.2:1\n# clusters: c9\n".write(
      to: file, atomically: false, encoding: .utf8)
    defer { try? FileManager.default.removeItem(at: file) }
    #expect(try MemberHint(at: file.path).members == ["10.0.0.1:1", "10.0.0.2:1"])
  }
}
