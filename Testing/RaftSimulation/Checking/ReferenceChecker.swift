import RaftCore
import RaftReplica

/// Compares clients' answers with those of a reference machine that applies only the committed entries, one
/// after another. Everything must appear to happen exactly once, in log order.
struct ReferenceChecker<Machine: StateMachine> where Machine.Answer: Equatable {
  private typealias Effect = Applier<ObservedMachine<Machine>>.Effect

  /// The permanent identity of a command, made of its session and its number in that session.
  struct CommandID: Hashable {
    var session: UInt64
    var sequence: UInt64
  }

  /// A read under way and its acceptable answers.
  struct PendingRead {
    let query: Machine.Query
    /// The answers of all states since the read began, each valid from an index on.
    var answers: [(since: LogIndex, answer: Machine.Answer)]
  }

  private(set) var applier: Applier<ObservedMachine<Machine>>
  /// The commands of a machine in its own files; nil for any other.
  let journal: CommandJournal<Machine>?
  private var executed: [CommandID: (index: LogIndex, outcome: Machine.Outcome)] = [:]
  /// The number of further copies of each command that the log may contain.
  private var copiesLeft: [CommandID: Int] = [:]
  /// The last committed configuration.
  private(set) var configuration: Configuration?
  private var revision: UInt64 = 0
  private var pendingReads: [Int: PendingRead] = [:]
  private var pendingOrder: [Int] = []
  /// The highest index that any answer so far depends on.
  private(set) var answered = LogIndex.zero

  init(_ program: SimulatedProgram<Machine>, options: ReplicaOptions, seed: UInt64) {
    journal = CommandJournal(of: program.machine)
    let machine = ObservedMachine(
      program.machine, invariants: program.invariants, journal: journal, seed: seed)
    var options = options
    options.machineVersion = UInt32(clamping: Machine.version)
    applier = Applier(machine, options: options)
  }

  /// The first invariant that the committed commands have broken.
  var brokenInvariant: BrokenInvariant? { applier.machine.broken }

  /// Applies newly committed entries to the reference machine.
  mutating func follow(_ committed: [Entry<Bytes>], _ report: (String) -> Void) {
    while applier.last.index.rawValue < UInt64(committed.count) {
      let entry = committed[Int(applier.last.index.rawValue)]
      do throws(MalformedBytes) {
        try checkOrigin(of: entry, report)
        try applier.begin(entry)
        while let (stamp, effect) = try applier.next() {
          note(effect, stamp, at: entry.id.index, report)
          allow(-1, copiesOf: stamp, report)
          checkRevision(after: effect, report)
          refreshReads()
        }
      } catch {
        return report("entry \(entry.id) cannot be applied: \(error)")
      }
    }
  }

  private mutating func note(
    _ effect: Effect, _ stamp: SessionStamp, at index: LogIndex, _ report: (String) -> Void
  ) {
    guard case .outcome(let outcome) = effect, stamp.session != 0 else { return }
    let id = CommandID(session: stamp.session, sequence: stamp.sequence)
    if let known = executed[id] {
      report(
        "command \(stamp.sequence) of session \(stamp.session) ran at entries \(known.index) and \(index)")
    }
    executed[id] = (index, outcome)
  }

  /// Checks that a batch comes from a member. A removed node tells its clients that their writes didn't run.
  private mutating func checkOrigin(of entry: Entry<Bytes>, _ report: (String) -> Void) throws(MalformedBytes)
  {
    if case .configuration(let next) = entry.content { configuration = next }
    guard case .payload(let batch) = entry.content, let origin = try WriteBatchReader(batch).origin,
      let configuration, configuration.member(origin) == nil
    else { return }
    report("entry \(entry.id) is a batch of \(origin), which is not a member")
  }

  /// Checks that every command that runs and every new session gets a revision of its own.
  private mutating func checkRevision(after effect: Effect, _ report: (String) -> Void) {
    switch effect {
    case .outcome, .opened:
      if applier.revision.number <= revision { report("revision \(applier.revision.number) is used again") }
      revision = applier.revision.number
    default: break
    }
  }

  // MARK: - Writes

  /// Changes the number of copies of a command that the log may still contain. Each attempt allows one,
  /// unless it ends as not executed. A session hides surplus copies, but without one they would all run.
  mutating func allow(_ count: Int, copiesOf stamp: SessionStamp, _ report: (String) -> Void) {
    guard stamp.session != 0 else { return }
    let id = CommandID(session: stamp.session, sequence: stamp.sequence)
    let left = copiesLeft[id, default: 0] + count
    copiesLeft[id] = left == 0 ? nil : left
    if left < 0 { report("command \(id.sequence) of session \(id.session) is in the log once too often") }
  }

  /// Checks the answer to a command.
  ///
  /// - Parameter floor: The value of ``answered`` when the client sent the command.
  mutating func judge(
    _ id: CommandID, _ command: Machine.Command, outcome: Machine.Outcome, floor: LogIndex,
    _ report: (String) -> Void
  ) {
    guard let known = executed[id] else {
      return report("command \(id.sequence) of session \(id.session) was answered, and is not in the log")
    }
    if known.outcome.encoded() != outcome.encoded() {
      report(
        "the command \(excerpt(of: command)) at entry \(known.index) got a wrong answer: expected \(excerpt(of: known.outcome)), actual \(excerpt(of: outcome))"
      )
    }
    if known.index <= floor {
      report(
        "command \(id.sequence) of session \(id.session) happened at entry \(known.index), before what had been answered when it began (entry \(floor))"
      )
    }
    answered = max(answered, known.index)
  }

  /// Whether a command has run.
  func didRun(_ id: CommandID) -> Bool { executed[id] != nil }

  // MARK: - Reads

  mutating func begin(read: Int, _ query: Machine.Query) {
    pendingReads[read] = PendingRead(
      query: query, answers: [(applier.last.index, applier.machine.read(query))])
    pendingOrder.append(read)
  }

  mutating func forget(read: Int) {
    pendingReads[read] = nil
    pendingOrder.removeAll { $0 == read }
  }

  mutating func judge(read: Int, answer: Machine.Answer, floor: LogIndex, _ report: (String) -> Void) {
    guard let pending = pendingReads[read] else { return }
    forget(read: read)
    guard let fitting = pending.answers.first(where: { $0.answer == answer }) else {
      if let difference = CodableStateDiff.closest(to: answer, among: pending.answers.map(\.answer)) {
        return report("a read, asked at entry \(pending.answers[0].since), got a wrong answer; \(difference)")
      }
      let expected = pending.answers.map { excerpt(of: $0.answer) }.joined(separator: " or ")
      return report(
        "the query \(excerpt(of: pending.query)), asked at entry \(pending.answers[0].since), got a wrong answer: expected \(expected), actual \(excerpt(of: answer))"
      )
    }
    answered = max(answered, min(fitting.since, applier.last.index))
  }

  private mutating func refreshReads() {
    for read in pendingOrder {
      guard let pending = pendingReads[read] else { continue }
      let answer = applier.machine.read(pending.query)
      if pending.answers.last?.answer != answer {
        pendingReads[read]?.answers.append((applier.last.index, answer))
      }
    }
  }
}
