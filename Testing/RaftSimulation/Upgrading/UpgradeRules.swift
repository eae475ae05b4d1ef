import RaftCore
import RaftReplica

/// The rules that two versions of a machine must keep to run in one cluster.
///
/// They are checked at every command until the cluster's version rises, because the old code applies no later one.
/// Counter-example to comparing only the hosts: a difference shows only if an old and a new host happen to be asked at
/// the right moment.
struct UpgradeRules<Old: StateMachine, New: StateMachine>: Sendable {
  typealias Machine = UpgradedMachine<Old, New>

  /// Both machines in their initial state.
  let old: Old
  let new: New

  /// Returns these rules, followed by those of the new machine.
  func invariants(with own: [Invariant<New>]) -> [Invariant<Machine>] {
    let rules: [Invariant<New>] = [
      Invariant(name: "both versions can read every command that isn't held back", check: checkCommand),
      Invariant(name: "both versions can read each other's snapshots", check: checkSnapshots),
      Invariant(name: "an old command does the same in both versions", check: checkEffect),
    ]
    return rules.map { Self.adapt($0, endsWithVersion: true) }
      + own.map { Self.adapt($0, endsWithVersion: false) }
  }

  private static func adapt(_ invariant: Invariant<New>, endsWithVersion: Bool) -> Invariant<Machine> {
    Invariant(name: invariant.name) { step in
      let hasRisen = step.context.machineVersion > Old.version
      guard let outcome = step.outcome.value, !(endsWithVersion && hasRisen) else { return .holds }
      return invariant.check(
        SimulatedStep(
          before: step.before.new, command: step.command, context: step.context, outcome: outcome,
          after: step.after.new))
    }
  }

  /// Checks that a host upgraded before the first command has the same state as one that starts with the new code.
  func checkInitialStates(seed: UInt64) -> BrokenInvariant? {
    let verdict: InvariantVerdict
    do {
      verdict = Self.compare(try new.restored(from: old, after: 0), new)
    } catch {
      verdict = .broken(expected: "an old snapshot that the new version can read", actual: error)
    }
    return verdict.mismatch.map {
      BrokenInvariant(
        name: "both versions start from the same state", seed: seed, expected: $0.expected, actual: $0.actual,
        shortestRun: [], commandsInWholeRun: 0, before: excerpt(of: old), after: excerpt(of: new))
    }
  }

  private func checkCommand(_ step: MachineStep<New>) -> InvariantVerdict {
    guard let command = try? Old.Command(decoding: step.command.encoded()) else {
      return .broken(
        expected: "a `version(of:)` above \(Old.version), because the old version can't read the command",
        actual: New.version(of: step.command))
    }
    do {
      _ = try New.Command(decoding: command.encoded())
      return .holds
    } catch {
      return .broken(expected: "an old command that the new version can read", actual: error)
    }
  }

  private func checkSnapshots(_ step: MachineStep<New>) -> InvariantVerdict {
    var expected = "a new snapshot that the old version can read"
    do {
      let former = try old.restored(from: step.after, after: step.context.revision)
      expected = "an old snapshot that the new version can read"
      _ = try new.restored(from: former, after: step.context.revision)
      return .holds
    } catch {
      return .broken(expected: expected, actual: error)
    }
  }

  /// Applies the command with the old code too. The other rules report bytes that can't be read.
  private func checkEffect(_ step: MachineStep<New>) -> InvariantVerdict {
    guard let command = try? Old.Command(decoding: step.command.encoded()),
      var former = try? old.restored(from: step.before, after: step.context.revision - 1)
    else { return .holds }
    let outcome = former.apply(command, at: step.context)
    // A session keeps an outcome as bytes, so either version may have to read that of the other.
    guard (try? New.Outcome(decoding: outcome.encoded()))?.encoded() == step.outcome.encoded(),
      (try? Old.Outcome(decoding: step.outcome.encoded()))?.encoded() == outcome.encoded()
    else { return .broken(expected: outcome, actual: step.outcome) }
    guard let upgraded = try? new.restored(from: former, after: step.context.revision) else { return .holds }
    return Self.compare(upgraded, step.after)
  }

  private static func compare(_ expected: New, _ actual: New) -> InvariantVerdict {
    expected.snapshotBytes() == actual.snapshotBytes() ? .holds : .broken(expected: expected, actual: actual)
  }
}
