import RaftCore
import RaftKVMachine
import RaftServer

/// The data at every moment of a run. It follows the commands that nodes apply, and knows nothing of backups.
///
/// `@unchecked Sendable` because only one thread of a simulation runs at a time.
final class ExpectedDataHistory: @unchecked Sendable {
  /// The data after a command that has changed it.
  struct Change {
    let revision: UInt64
    let time: UInt64
    let data: KeyValueAnswer
  }

  /// The keys that clients write.
  static let keys = ["a", "b", "c", "bulk"]
  private static let query = KeyValueQuery.run([
    KeyValueCall(namespace: Bytes("default".utf8), arguments: (["MGET"] + keys).map { Bytes($0.utf8) })
  ])

  /// The changes in their order, after one that stands for the empty cluster.
  private(set) var changes: [Change]
  private let timeline: SimulationTimeline
  private var machine = KeyValueMachine()
  private var revision: UInt64 = 0

  init(on timeline: SimulationTimeline) {
    self.timeline = timeline
    changes = [Change(revision: 0, time: 0, data: Self.data(in: KeyValueMachine()))]
  }

  static func data(in machine: KeyValueMachine) -> KeyValueAnswer { machine.read(query) }

  var last: Change { changes[changes.count - 1] }

  func lastChange(where isEarly: (Change) -> Bool) -> Change { changes.last(where: isEarly) ?? changes[0] }

  /// Takes a command that any node has applied.
  func add(_ applied: AppliedCommand<KeyValueCommand, KeyValueOutcome>) {
    guard applied.revision > revision else { return }
    revision = applied.revision
    if machine.apply(applied.command, at: applied.context) != applied.outcome {
      timeline.fail("the record and a node differ in the outcome of a command: revision \(revision)")
    }
    let data = Self.data(in: machine)
    guard data != last.data else { return }
    timeline.note("the data changes at \(applied.context.timeOfDay), revision \(revision)")
    changes.append(Change(revision: revision, time: applied.context.timeOfDay, data: data))
  }
}
