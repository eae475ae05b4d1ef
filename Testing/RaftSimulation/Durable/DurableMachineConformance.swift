import RaftCore
import RaftReplica
import RaftStore

/// Checks that a `DurableStateMachine` keeps its promises, and names the first one that it breaks.
///
/// One machine commits each command alone, and never restarts. Another gets the same commands in batches, and is
/// reopened, frozen and restored. Between any two calls, a copy of its files must open as of some commit. Copies show
/// what a killed process leaves, so they can't reveal a missing `fsync`.
public struct DurableMachineConformance: Sendable {
  private let seed: UInt64
  private let transactions: Int

  /// Creates a test of `transactions` random transactions.
  public init(seed: UInt64 = 1, transactions: Int = 40) {
    (self.seed, self.transactions) = (seed, transactions)
  }

  /// Runs the test, and returns a description of the fault if it finds one.
  ///
  /// - Parameters:
  ///   - folder: An existing directory, in which the test creates and removes its own.
  ///   - open: Opens the machine whose files are in a directory.
  ///   - next: Draws a command. Most commands should change the data.
  public func faults<Machine: DurableStateMachine>(
    in folder: String, opening open: @escaping (_ folder: String) throws -> Machine,
    commands next: (_ random: inout RandomSource) -> Machine.Command
  ) -> [String] {
    var random = RandomSource(seed: seed)
    var number = 0
    do {
      let trial = try ConformanceMachines(in: folder, open)
      while number < transactions {
        number += 1
        let commands = (0..<Int.random(in: 0...4, using: &random)).map { _ in next(&random) }
        try trial.transact(commands, &random)
        switch number % 6 {
        case 2: try trial.sync()
        case 3: try trial.reopen(abandoning: next(&random))
        case 5: try trial.restore()
        default: break
        }
      }
    } catch {
      return ["transaction \(number): \(error)"]
    }
    return []
  }
}

/// The two machines of a conformance test.
private final class ConformanceMachines<Machine: DurableStateMachine> {
  private struct Contents: Equatable {
    var chunks: [Bytes]
    var records: [Bytes: Bytes]
  }

  private let parent: String
  private let open: (String) throws -> Machine
  private let model: ScratchMachine<Machine>
  private var tested: ScratchMachine<Machine>
  private var committed: Contents
  /// The earlier contents that a crash may bring back.
  private var unsynced: [Contents] = []
  private var revision: UInt64 = 0

  init(in parent: String, _ open: @escaping (String) throws -> Machine) throws {
    (self.parent, self.open) = (parent, open)
    (model, tested) = (try ScratchMachine(in: parent, open), try ScratchMachine(in: parent, open))
    committed = Contents(chunks: try model.chunks(), records: [:])
    try demand(contents(of: tested.machine) == committed, "two new machines differ, or have records")
    try sync()
  }

  func transact(_ commands: [Machine.Command], _ random: inout RandomSource) throws {
    let (machine, before) = (tested.machine, committed)
    let frozen = try machine.freeze()
    var after = before
    try machine.begin()
    for command in commands {
      let context = nextContext()
      try model.machine.begin()
      let expected = try model.machine.apply(command, at: context)
      try model.machine.commit()
      let actual = try machine.apply(command, at: context)
      try demand(
        expected.encoded() == actual.encoded(),
        "apply isn't deterministic: \(excerpt(of: command)) gave \(excerpt(of: expected)) and \(excerpt(of: actual))"
      )
      try crash(after: "apply")
    }
    for _ in 0..<2 {
      let key: Bytes = [0, 255, UInt8.random(in: 0..<3, using: &random)]
      let value = random.next() % 3 == 0 ? nil : random.next().encoded()
      after.records[key] = value
      try machine.setRecord(value, for: key)
      try crash(after: "setRecord")
    }
    try machine.commit()
    after.chunks = try model.chunks()
    (committed, unsynced) = (after, unsynced + [before])
    let found = try contents(of: machine)
    try demand(found.records == after.records, "records() doesn't return what setRecord stored and removed")
    try demand(
      found.chunks == after.chunks,
      "equal commands gave different chunks: they depend on records, on batches, on restarts, or on chance")
    for _ in 0..<2 {
      try demand(writtenChunks(of: frozen) == before.chunks, "the result of freeze() changes afterwards")
    }
    try crash(after: "commit")
  }

  func sync() throws {
    try tested.machine.sync()
    unsynced = []
    try crash(after: "sync")
  }

  /// Releases the machine in the middle of a transaction, as a failing replica does.
  func reopen(abandoning command: Machine.Command) throws {
    try sync()
    try tested.machine.begin()
    _ = try tested.machine.apply(command, at: nextContext())
    let folder = tested.folder
    tested = model
    tested = ScratchMachine(machine: try open(folder.path), folder: folder)
    try demand(contents(of: tested.machine) == committed, "a released machine keeps its open transaction")
  }

  /// Continues with a machine that is made from a snapshot.
  func restore() throws {
    let new = try ScratchMachine(in: parent, open)
    try demand(
      new.restore(committed.chunks, records: tested.machine.records())
        && contents(of: new.machine) == committed,
      "restore doesn't bring back what was frozen")
    tested = new
    try sync()
  }

  private func crash(after call: String) throws {
    let copy = try ScratchDirectory(try DirectoryCrashImage(of: tested.folder.path), in: parent)
    let found = try withExtendedLifetime(copy) { try contents(of: open(copy.path)) }
    try demand(
      found == committed || unsynced.contains(found),
      "after a crash that follows \(call), data and records aren't those of one commit since the last sync")
  }

  private func nextContext() -> ApplyContext {
    revision += 1
    var context = ApplyContext(revision: revision, time: 1_750_000_000_000 + 700 * revision)
    context.machineVersion = Machine.version
    return context
  }

  private func contents(of machine: Machine) throws -> Contents {
    var found = Contents(chunks: try writtenChunks(of: machine.freeze()), records: [:])
    for (key, value) in try machine.records() {
      try demand(found.records.updateValue(value, forKey: key) == nil, "records() returns a key twice")
    }
    return found
  }
}
