import RaftCore
import Testing

@testable import RaftReplica
@testable import RaftReplicaSupport

extension Applier {
  /// Applies an entry with at most one operation. Returns its outcome.
  @discardableResult
  mutating func apply(_ entry: Entry<Bytes>) -> Effect? {
    do {
      try begin(entry)
      let effect = try next()?.effect
      return try next() == nil ? effect : nil
    } catch {
      return nil
    }
  }
}

@Suite("Client sessions (thesis §6.3)")
struct SessionTableTests {
  private func stamp(_ session: UInt64, _ sequence: UInt64, from lowest: UInt64 = 1) -> SessionStamp {
    SessionStamp(session: session, sequence: sequence, lowestUnacknowledged: lowest)
  }

  private func envelope(
    _ kind: OperationKind = .command, _ stamp: SessionStamp = .none, time: UInt64 = 0, amount: Int = 1
  ) -> Bytes {
    var writer = ByteWriter()
    writer.beginBatch()
    writer.writeOperation(kind, stamp) { if kind == .command { Register.Add(amount).encode(into: &$0) } }
    writer.bytes.stampBatch(time: time)
    return writer.bytes
  }

  private func entry(_ index: UInt64, _ bytes: Bytes) -> Entry<Bytes> {
    Entry(
      id: EntryID(term: Term(1), index: LogIndex(index)), content: .payload(bytes), bytes: UInt32(bytes.count)
    )
  }

  private func applier(sessions: Int = 10, outcomes: Int = 10) -> Applier<Register> {
    var applier = Applier(Register(), sessionsMax: sessions, outcomesMax: outcomes)
    for index in 1...4 as ClosedRange<UInt64> {
      _ = applier.apply(
        Entry(id: EntryID(term: Term(1), index: LogIndex(index)), content: .empty, bytes: 0))
    }
    return applier
  }

  @Test("a check ignores the bytes of outcomes, but not which commands have run")
  func comparing() {
    func compared(_ outcome: Bytes, of sequence: UInt64) -> Bytes {
      var table = SessionTable(sessionsMax: 1, outcomesMax: 1)
      table.open(1, at: LogIndex(1))
      table.remember(outcome, for: stamp(1, sequence))
      table.omitOutcomes()
      var writer = SnapshotWriter()
      table.encode(into: &writer)
      return writer.writer.bytes
    }
    #expect(compared([1], of: 1) == compared([2, 3], of: 1))
    #expect(compared([1], of: 1) != compared([1], of: 2))
  }

  @Test("the size of a program's outcomes never decides whether a command runs")
  func largeOutcomes() {
    var table = SessionTable(sessionsMax: 2, outcomesMax: 100)
    let outcomes: [UInt64: Bytes] = [1: [7], 2: Bytes(repeating: 0, count: 1 << 20)]
    func answer(_ session: UInt64, _ sequence: UInt64) -> Bytes? {
      guard case .answer(let bytes) = table.judge(stamp(session, sequence), at: LogIndex(1)) else {
        return nil
      }
      return bytes
    }
    for session: UInt64 in [1, 2] { table.open(session, at: .zero) }
    for sequence: UInt64 in 1...50 {
      for session: UInt64 in [1, 2] {
        guard case .execute = table.judge(stamp(session, sequence), at: LogIndex(1)) else {
          Issue.record("command \(sequence) of session \(session) doesn't run")
          return
        }
        table.remember(outcomes[session] ?? [], for: stamp(session, sequence))
        table.limitOutcomes(at: FeatureLevel.ofUncomparedOutcomes, isOfProgram: true)
      }
    }
    #expect(answer(1, 1) == [7] && answer(2, 1) == [] && answer(2, 50)?.count == 1 << 20)
  }

  @Test("a command that arrives twice runs once, and returns the same outcome twice")
  func repeatedCommand() {
    var applier = applier()
    _ = applier.apply(entry(5, envelope(.openSession)))
    guard case .outcome(1) = applier.apply(entry(6, envelope(.command, stamp(1, 1)))) else {
      Issue.record("the first copy runs")
      return
    }
    guard case .repeated(let bytes) = applier.apply(entry(7, envelope(.command, stamp(1, 1)))) else {
      Issue.record("the second copy is answered from memory")
      return
    }
    #expect(bytes == 1.encoded())
    #expect(applier.machine.value == 1)
  }

  @Test("a command in an unknown, closed or forgotten session does not run")
  func unknownSession() {
    var applier = applier(sessions: 2)
    for index in [5, 6, 7] as [UInt64] { _ = applier.apply(entry(index, envelope(.openSession))) }
    _ = applier.apply(entry(8, envelope(.closeSession, stamp(2, 0))))
    for session in [1, 2, 99] as [UInt64] {
      var copy = applier
      guard case .sessionExpired = copy.apply(entry(9, envelope(.command, stamp(session, 1)))) else {
        Issue.record("session \(session) is not known")
        continue
      }
    }
    #expect(applier.machine.value == 0)
  }

  @Test("a session is only known to the user who opened it, also after a snapshot")
  func owners() throws {
    var first = applier()
    func stamp(_ session: UInt64, _ sequence: UInt64, by owner: UInt64) -> SessionStamp {
      SessionStamp(session: session, sequence: sequence, lowestUnacknowledged: 1, owner: owner)
    }
    _ = first.apply(entry(5, envelope(.openSession, stamp(0, 0, by: 7))))
    _ = first.apply(entry(6, envelope(.command, stamp(1, 1, by: 7))))
    _ = first.apply(entry(7, envelope(.closeSession, stamp(1, 0, by: 8))))
    let blank = Applier(Register(), sessionsMax: 10, outcomesMax: 10)
    let restored = try blank.restored(from: first.snapshot(), last: first.last)
    for var applier in [first, restored] {
      for other in [0, 8] as [UInt64] {
        guard case .sessionExpired = applier.apply(entry(8, envelope(.command, stamp(1, 1, by: other))))
        else {
          Issue.record("user \(other) gets into the session")
          return
        }
        applier = first
      }
      guard case .repeated = applier.apply(entry(8, envelope(.command, stamp(1, 1, by: 7)))) else {
        Issue.record("the owner does not find the session")
        return
      }
    }
  }

  @Test("a cluster that starts over does not reuse the IDs of sessions")
  func startingOver() {
    var (former, later) = (applier(), applier())
    former.apply(entry(5, envelope(.openSession, time: 1_800_000_000_000)))
    later.apply(entry(5, envelope(.openSession, time: 1_800_000_000_001)))
    #expect(later.revision.number > former.revision.number)
  }

  @Test("a late copy of an acknowledged command does not run")
  func lateCopy() {
    var applier = applier()
    _ = applier.apply(entry(5, envelope(.openSession)))
    _ = applier.apply(entry(6, envelope(.command, stamp(1, 1))))
    _ = applier.apply(entry(7, envelope(.command, stamp(1, 2, from: 2))))
    guard case .sessionExpired = applier.apply(entry(8, envelope(.command, stamp(1, 1)))) else {
      Issue.record("an acknowledged command does not run again")
      return
    }
    #expect(applier.machine.value == 2)
  }

  @Test("a client that acknowledges nothing loses its session, so that the table does not grow")
  func boundedOutcomes() {
    var applier = applier(outcomes: 3)
    _ = applier.apply(entry(5, envelope(.openSession)))
    for sequence in 1...3 as ClosedRange<UInt64> {
      _ = applier.apply(entry(5 + sequence, envelope(.command, stamp(1, sequence))))
    }
    guard case .sessionExpired = applier.apply(entry(9, envelope(.command, stamp(1, 4)))) else {
      Issue.record("the fourth unacknowledged command ends the session")
      return
    }
    #expect(applier.machine.value == 3)
  }

  @Test("commands never see time go back, whatever the leaders' timestamps")
  func timeIsMonotone() {
    var applier = applier()
    for (index, time) in [(5, 100), (6, 90), (7, 120)] as [(UInt64, UInt64)] {
      _ = applier.apply(entry(index, envelope(time: time)))
    }
    #expect(applier.machine.times == [100, 100, 120])
  }

  @Test("a snapshot holds the sessions: a retry after it is answered, and not run again (scenario 79)")
  func sessionsAreInSnapshots() throws {
    var first = applier()
    _ = first.apply(entry(5, envelope(.openSession)))
    _ = first.apply(entry(6, envelope(.command, stamp(1, 1), time: 70)))
    let blank = Applier(Register(), sessionsMax: 10, outcomesMax: 10)
    var second = try blank.restored(from: first.snapshot(), last: first.last)
    guard case .repeated(let bytes) = second.apply(entry(7, envelope(.command, stamp(1, 1)))) else {
      Issue.record("the command is known to have run")
      return
    }
    #expect(bytes == 1.encoded())
    #expect(second.machine.value == 1)
    #expect(second.time == 70)
  }

  @Test("a snapshot of another entry, a damaged one, and one in another format are rejected")
  func badSnapshots() throws {
    var first = applier()
    _ = first.apply(entry(5, envelope(.openSession)))
    let blank = Applier(Register(), sessionsMax: 10, outcomesMax: 10)
    let bytes = first.snapshot()
    #expect(throws: MalformedBytes.self) {
      _ = try blank.restored(from: bytes, last: EntryID(term: Term(1), index: LogIndex(6)))
    }
    #expect(throws: MalformedBytes.self) { _ = try blank.restored(from: bytes.dropLast(), last: first.last) }
    #expect(throws: MalformedBytes.self) {
      _ = try blank.restored(from: [0x81 + FeatureLevel.highest] + bytes.dropFirst(), last: first.last)
    }
    #expect(throws: MalformedBytes.self) { _ = try blank.restored(from: bytes + [0], last: first.last) }
  }

  @Test(
    "a snapshot with impossible numbers, or with sessions that no entries could create, is rejected")
  func impossibleSnapshots() throws {
    let blank = Applier(Register(), sessionsMax: 10, outcomesMax: 10)
    func snapshot(_ last: EntryID, time: UInt64 = 1, sessions: [(id: UInt64, lastUse: UInt64)] = []) throws {
      var writer = SnapshotWriter()
      writer.write(raw: 1)
      writer.write(last)
      writer.write(time)
      writer.write(UInt64(sessions.count))
      // No outcome is acknowledged or stored.
      for session in sessions { for number in [session.id, session.lastUse, 1, 0] { writer.write(number) } }
      Register().snapshot(into: &writer)
      _ = try blank.restored(from: writer.writer.bytes, last: last)
    }
    func id(_ term: UInt64, _ index: UInt64) -> EntryID { EntryID(term: Term(term), index: LogIndex(index)) }
    #expect(throws: Never.self) { try snapshot(id(3, 9), sessions: [(2, 4), (5, 9)]) }
    #expect(throws: MalformedBytes.self) { try snapshot(id(.max, 9)) }
    #expect(throws: MalformedBytes.self) { try snapshot(id(3, .max)) }
    #expect(throws: MalformedBytes.self) { try snapshot(id(3, 9), time: .max) }
    for sessions in [[(5, 9), (2, 4)], [(2, 4), (2, 4)], [(2, 10)], [(0, 1)]] as [[(UInt64, UInt64)]] {
      #expect(throws: MalformedBytes.self) { try snapshot(id(3, 9), sessions: sessions.map { ($0.0, $0.1) }) }
    }
  }

  @Test("an unreadable entry changes nothing and is reported")
  func unreadableEntries() {
    let applier = applier()
    for bytes in [[], [1], [9, 1] + Bytes(repeating: 0, count: 40), Array(envelope().dropLast())] as [Bytes] {
      var copy = applier
      #expect(throws: MalformedBytes.self, "\(bytes) is no command") {
        try copy.begin(entry(5, bytes))
        while try copy.next() != nil {}
      }
    }
    #expect(applier.machine.value == 0)
  }
}
