import RaftCore
import RaftServer

/// Compares clients' answers with those of a reference machine that applies only the committed entries, one
/// after another. Everything must appear to happen exactly once, in log order.
struct ReferenceChecker<Machine: StateMachine> where Machine.Answer: Equatable {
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

  private(set) var applier: Applier<Machine>
  private var executed: [CommandID: (index: LogIndex, outcome: Bytes)] = [:]
  private var pendingReads: [Int: PendingRead] = [:]
  private var pendingOrder: [Int] = []
  /// The highest index that any answer so far depends on.
  private(set) var answered = LogIndex.zero

  init(_ blank: Applier<Machine>) { applier = blank }

  /// Applies newly committed entries to the reference machine.
  mutating func follow(_ committed: [Entry<Bytes>], _ report: (String) -> Void) {
    while applier.last.index.rawValue < UInt64(committed.count) {
      let entry = committed[Int(applier.last.index.rawValue)]
      do throws(MalformedBytes) {
        try applier.begin(entry)
        while let (stamp, effect) = try applier.next() {
          note(effect, stamp, at: entry.id.index, report)
          refreshReads()
        }
      } catch {
        return report("entry \(entry.id) cannot be read: \(error)")
      }
    }
  }

  private mutating func note(
    _ effect: Applier<Machine>.Effect, _ stamp: SessionStamp, at index: LogIndex, _ report: (String) -> Void
  ) {
    guard case .outcome(let outcome) = effect, stamp.session != 0 else { return }
    let id = CommandID(session: stamp.session, sequence: stamp.sequence)
    if let known = executed[id] {
      report(
        "command \(stamp.sequence) of session \(stamp.session) ran at entries \(known.index) and \(index)")
    }
    executed[id] = (index, outcome.encoded())
  }

  // MARK: - Writes

  /// Checks the answer to a command.
  ///
  /// - Parameter floor: The value of ``answered`` when the client sent the command.
  mutating func judge(
    _ id: CommandID, outcome: Machine.Outcome, floor: LogIndex, _ report: (String) -> Void
  ) {
    guard let known = executed[id] else {
      return report("command \(id.sequence) of session \(id.session) was answered, and is not in the log")
    }
    if known.outcome != outcome.encoded() {
      report(
        "command \(id.sequence) of session \(id.session), entry \(known.index), was answered with \(outcome), and led to something else"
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
      return report(
        "a read was answered with \(answer); the states since it began, at entry \(pending.answers[0].since), answer \(pending.answers.map { "\($0.answer)" }.joined(separator: ", "))"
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
