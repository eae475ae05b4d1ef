import RaftCore
import Testing

@testable import RaftKV
@testable import RaftKVMachine
@testable import RaftReplica
@testable import RaftServer

@Suite("The backup schedule as replicated state")
struct BackupStateTests {
  private static let hour: UInt64 = 3_600_000
  private static let schedule = BackupState.Schedule(place: "s3://b/p", seconds: 3_600, keep: 48)

  /// A state machine, and the index of the next command.
  private final class Log {
    var machine = KeyValueMachine()
    var revision: UInt64 = 0

    @discardableResult
    func apply(_ change: BackupChange, at time: UInt64) -> Bool {
      revision += 1
      let outcome = machine.apply(.backup(change), at: ApplyContext(revision: revision, time: time))
      return outcome == .made(version: revision, [])
    }

    var state: BackupState {
      guard case .backups(let state) = machine.read(.backups) else { return BackupState() }
      return state
    }

    @discardableResult
    func assign(_ node: UInt64, at time: UInt64) -> Bool {
      apply(.assign(NodeID(node), revision: state.revision), at: time)
    }
  }

  private static func success(_ name: String) -> BackupState.Success {
    .init(name: name, index: 5, time: 0, bytes: 100, complaint: "")
  }

  @Test("a schedule starts with a backup, and the next one is due after the interval")
  func schedule() {
    let log = Log()
    #expect(!log.apply(.now, at: 10))
    #expect(!log.assign(1, at: 10))
    log.apply(.schedule(Self.schedule), at: 1_000)
    #expect(log.state.next == 1_000)
    #expect(log.assign(1, at: 1_500))
    let run = log.state.run
    #expect(run?.runner == NodeID(1) && run?.attempt == 1 && run?.begin == 1_500)
    #expect(log.state.next == 1_500 + Self.hour)
    #expect(log.apply(.succeed(run: run?.index ?? 0, Self.success("a")), at: 2_000))
    #expect(log.state.run == nil && log.state.success?.time == 2_000)
    #expect(!log.assign(1, at: 3_000), "none is due")
    #expect(log.apply(.now, at: 3_000))
    #expect(log.assign(2, at: 3_000))
    log.apply(.schedule(nil), at: 4_000)
    #expect(log.state.next == nil && log.state.run == nil && log.state.success?.name == "a")
  }

  @Test("a repeated attempt belongs to the same backup, and outdated reports are ignored")
  func attempts() {
    let log = Log()
    log.apply(.schedule(Self.schedule), at: 0)
    log.assign(1, at: 0)
    let index = log.state.run?.index ?? 0
    let failure = BackupState.Failure(node: "a:1", time: 0, reason: String(repeating: "é", count: 2_000))
    #expect(log.apply(.fail(run: index, attempt: 1, failure), at: 10))
    #expect(!log.apply(.fail(run: index, attempt: 1, failure), at: 11), "a report that came twice")
    #expect(log.state.failures == 1 && log.state.isFailing)
    #expect(log.assign(2, at: 20))
    #expect(log.state.run?.index == index && log.state.run?.attempt == 2 && log.state.run?.begin == 20)
    #expect(!log.apply(.progress(run: index, attempt: 1, bytes: 7), at: 30))
    #expect(log.apply(.progress(run: index, attempt: 2, bytes: 7), at: 30))
    // There are two leaders, and one doesn't know yet that it was deposed.
    let revision = log.state.revision
    #expect(log.apply(.assign(NodeID(3), revision: revision), at: 40))
    #expect(!log.apply(.assign(NodeID(4), revision: revision), at: 40))
    #expect(
      log.apply(.succeed(run: index, Self.success("a")), at: 50), "also the node that was taken for dead")
    #expect(!log.apply(.succeed(run: index, Self.success("b")), at: 60))
    #expect(!log.state.isFailing)
  }

  @Test("every change survives encoding, and the state survives a snapshot")
  func coding() throws {
    let failure = BackupState.Failure(node: "a:1", time: 1, reason: "no")
    let changes: [BackupChange] = [
      .schedule(Self.schedule), .schedule(nil), .now, .assign(NodeID(3), revision: 4),
      .progress(run: 1, attempt: 2, bytes: 3), .succeed(run: 1, Self.success("x")),
      .fail(run: 1, attempt: 2, failure),
    ]
    for change in changes {
      let bytes = KeyValueCommand.backup(change).encoded()
      var reader = ByteReader(bytes)
      #expect(try KeyValueCommand(from: &reader) == .backup(change))
      for count in 0..<bytes.count {
        var reader = ByteReader(Bytes(bytes[..<count]))
        #expect(throws: MalformedBytes.self) { try KeyValueCommand(from: &reader) }
      }
      #expect(KeyValueMachine.level(of: .by(.anonymous, .backup(change))) == 3)
    }
    let log = Log()
    log.apply(.schedule(Self.schedule), at: 0)
    log.assign(1, at: 0)
    log.apply(.fail(run: log.state.run?.index ?? 0, attempt: 1, failure), at: 10)
    var restored = KeyValueMachine()
    try restored.restore(from: log.machine.snapshotBytes())
    #expect(restored.read(.backups) == .backups(log.state))
  }

  // MARK: - Who makes them

  private func status(_ members: [(id: UInt64, match: UInt64, silence: UInt64)]) -> NodeStatus {
    var status = NodeStatus()
    status.id = NodeID(1)
    status.members = members.map { member in
      var other = NodeStatus.MemberStatus()
      (other.id, other.isVoter, other.isReachable) = (NodeID(member.id), true, member.silence < 2_000)
      if member.id != 1 {
        (other.matchIndex, other.isCaughtUp) = (LogIndex(member.match), true)
        other.silenceMilliseconds = member.silence
      }
      return other
    }
    return status
  }

  @Test(
    "the most up-to-date follower makes the backup, and another takes over if it dies")
  func runners() {
    let log = Log()
    log.apply(.schedule(Self.schedule), at: 0)
    #expect(log.state.nextRunner(at: 0, status([(1, 9, 0), (2, 7, 0), (3, 9, 0)])) == NodeID(3))
    #expect(log.state.nextRunner(at: 0, status([(1, 9, 0)])) == NodeID(1), "alone")
    var withStandby = status([(1, 9, 0), (2, 7, 0), (3, 9, 0)])
    (withStandby.members[2].site, withStandby.members[2].isVoter) = ("west", false)
    #expect(log.state.nextRunner(at: 0, withStandby) == NodeID(2), "a standby makes no backups")
    log.assign(3, at: 0)
    #expect(log.state.nextRunner(at: 5, status([(1, 9, 0), (2, 7, 0), (3, 9, 5_000)])) == nil)
    #expect(log.state.nextRunner(at: 5, status([(1, 9, 0), (2, 7, 0), (3, 9, 10_000)])) == NodeID(2))
    #expect(
      log.state.nextRunner(at: 5, status([(1, 9, 0), (2, 7, 0)])) == NodeID(2), "it is no member any more")
    #expect(
      log.state.nextRunner(at: 600_000, status([(1, 9, 0), (2, 7, 0), (3, 9, 0)])) == NodeID(2), "it is stuck"
    )
    let failure = BackupState.Failure(node: "a:3", time: 0, reason: "no")
    log.apply(.fail(run: log.state.run?.index ?? 0, attempt: 1, failure), at: 1_000)
    let all = status([(1, 9, 0), (2, 7, 0), (3, 9, 0)])
    #expect(log.state.nextRunner(at: 2_000, all) == nil)
    #expect(log.state.nextRunner(at: 301_000, all) == NodeID(2), "not the one that has failed")
    log.apply(.now, at: 3_000)
    #expect(log.state.nextRunner(at: 3_000, all) == NodeID(2), "an operator does not wait")
  }
}

@Suite("Backups in the JSON protocol")
struct JSONBackupTests {
  @Test(
    "invalid requests are rejected with the allowed values",
    arguments: [
      (#"{"type":"backup","action":"other"}"#, "the 'action' must be schedule, off, now, dismiss or test"),
      (#"{"type":"backup","action":"schedule"}"#, "a schedule needs a 'to'"),
      (#"{"type":"backup","action":"schedule","to":"x"}"#, "s3://BUCKET/PREFIX or file:///DIRECTORY"),
      (#"{"type":"backup","action":"schedule","to":"s3://b","every":59,"copies":3}"#, "from 60 to"),
      (#"{"type":"backup","action":"schedule","to":"s3://b","every":60,"copies":2}"#, "from 3 to 10000"),
    ])
  func refusals(_ request: String, _ message: String) throws {
    var client = TestClient()
    client.send(request + "\n")
    let answer = try #require(client.takeLines().first)
    #expect(answer.contains(#""code":"bad_backup""#) && answer.contains(message), "\(answer)")
  }
}
