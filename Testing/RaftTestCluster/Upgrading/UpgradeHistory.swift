import RaftCore
import RaftReplica
import RaftSimulation

/// The commands that the nodes of an upgrade have applied. It checks that no code gives one of them another effect.
///
/// Counter-example to comparing the replicas at the end: all of them have replayed the log with a changed `apply`. They
/// agree with each other, but not with what their clients were told.
///
/// `@unchecked Sendable` because it is confined to the scheduler's thread.
final class UpgradeHistory<Old: CodableStateMachine, New: CodableStateMachine>: @unchecked Sendable {
  typealias OldMachine = CodableMachine<Old>
  typealias NewMachine = CodableMachine<New>

  /// A broken rule, and what to do about it.
  struct Finding: Error, CustomStringConvertible {
    let description: String
  }

  /// The first run of a command, in the types of the new code.
  private struct Run {
    let command: NewMachine.Command
    let outcome: NewMachine.Outcome
    let context: ApplyContext
    /// The node and its code, in words.
    let place: String
  }

  private static var advice: String {
    "A command must keep its effect: raise the state machine's version, and branch on context.machineVersion"
  }

  private let blank: @Sendable () -> NewMachine
  private let comparesStates: Bool
  private var runs: [Run] = []
  /// The position of each revision in `runs`. Only accessed by key, never iterated.
  private var positions: [UInt64: Int] = [:]
  /// Both machines after the commands that old code has applied on any node.
  private var reference: (old: OldMachine, new: NewMachine, count: Int)

  init(old: OldMachine, new blank: @escaping @Sendable () -> NewMachine, comparesStates: Bool) {
    (self.blank, self.comparesStates, reference) = (blank, comparesStates, (old, blank(), 0))
  }

  func add(new change: AppliedCommand<NewMachine.Command, NewMachine.Outcome>, on node: Int) throws(Finding) {
    try add(
      Run(
        command: change.command, outcome: change.outcome, context: change.context,
        place: "node \(node) with the new code"))
  }

  func add(old change: AppliedCommand<OldMachine.Command, OldMachine.Outcome>, on node: Int) throws(Finding) {
    let position = try add(
      Run(
        command: try Self.convert(change.command, "the command"),
        outcome: try Self.convert(change.outcome, "the reply"),
        context: change.context, place: "node \(node) with the old code"))
    while reference.count <= position {
      let run = runs[reference.count]
      // The node has got the earlier ones in a snapshot.
      let command =
        reference.count == position ? change.command : try Self.convert(run.command, "the command")
      try applyInBoth(run, as: command)
    }
  }

  /// Compares a run with the first one of its command, and returns the position of that.
  @discardableResult
  private func add(_ run: Run) throws(Finding) -> Int {
    guard let position = positions[run.context.revision] else {
      positions[run.context.revision] = runs.count
      runs.append(run)
      return runs.count - 1
    }
    let first = runs[position]
    guard run.command.encoded() == first.command.encoded() else {
      throw Finding(
        description:
          "\(first.place) has applied \(first.command), but \(run.place) has read it as \(run.command). Give a command "
          + "that sets a new field the new version, as its minimumMachineVersion or in version(of:)")
    }
    try compare(run.outcome, of: run.place, with: first)
    return position
  }

  private func compare(_ outcome: NewMachine.Outcome, of place: String, with first: Run) throws(Finding) {
    guard outcome.encoded() != first.outcome.encoded() else { return }
    throw Finding(
      description:
        "a reply has changed: to \(first.command), \(first.place) has replied \(first.outcome), but \(place) replies "
        + "\(outcome). \(Self.advice)")
  }

  /// Checks that the new code gets the same state from the log as from a snapshot of the old code.
  private func applyInBoth(_ run: Run, as command: OldMachine.Command) throws(Finding) {
    reference.count += 1
    _ = reference.old.apply(command, at: run.context)
    try compare(reference.new.apply(run.command, at: run.context), of: "the new code", with: run)
    guard comparesStates else { return }
    let expected: Bytes
    do {
      expected = try blank().restored(from: reference.old, after: run.context.revision).snapshotBytes()
    } catch {
      throw Finding(description: "the new code can't read a snapshot of the old code: \(error)")
    }
    let actual = reference.new.snapshotBytes()
    guard StateProbe.differs(expected, from: actual, blank: blank) else { return }
    let difference =
      CodableStateDiff(expected: expected, actual: actual)?.description ?? "the snapshots differ"
    throw Finding(
      description:
        "the new code gets another state from the log than from a snapshot of the old code: after \(run.command), "
        + "\(difference). \(Self.advice)")
  }

  private static func convert<Value: ByteCodable>(_ value: some ByteCodable, _ name: String) throws(Finding)
    -> Value
  {
    do {
      return try Value(decoding: value.encoded())
    } catch {
      throw Finding(
        description: "one version can't read \(name) \(value), which the other has written: \(error)")
    }
  }
}
