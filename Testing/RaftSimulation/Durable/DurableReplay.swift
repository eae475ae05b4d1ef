import RaftCore
import RaftReplica
import RaftStore

/// Runs the commands of a simulation again in new directories, for the checks that need copies of a machine.
struct DurableReplay<Durable: DurableStateMachine> {
  typealias Machine = DurableMachine<Durable>

  let machine: Machine
  let parent: String

  /// The number of commands that the search for a shorter run may apply. Each is a transaction in real files.
  private static var searchStepsMax: Int { 2_000 }

  /// Returns a new machine, whose directory lasts as long as it does.
  func opened() throws(StoreError) -> Machine {
    var machine = machine
    let state = MachineState(DurableMachineMetadataDevice(try ScratchDirectory(in: parent)), generation: 1)
    machine.keep(in: state)
    if let failure = state.failure { throw failure }
    return machine
  }

  /// Returns the first invariant that the commands break.
  func check(_ invariants: [Invariant<Machine>], in journal: CommandJournal<Machine>, seed: UInt64) throws
    -> BrokenInvariant?
  {
    guard !invariants.isEmpty else { return nil }
    let advance = try stepper()
    for (position, input) in journal.inputs.enumerated() {
      let step = try advance(input)
      for invariant in invariants {
        let verdict = invariant.check(step)
        guard verdict.mismatch != nil else { continue }
        return invariant.explain(
          Array(journal.inputs[...position]), endingIn: step, verdict, seed: seed,
          stepsMax: Self.searchStepsMax, starting: stepper)
      }
    }
    return nil
  }

  /// The state before a command is a second machine, which stays one command behind.
  private func stepper() throws -> Invariant<Machine>.Stepper {
    func run(_ input: Invariant<Machine>.Input, in machine: Machine) throws -> Durable.Outcome {
      defer { machine.commit() }
      return try machine.run(input.command, at: input.context)
    }
    let (before, after) = (try opened(), try opened())
    var previous: Invariant<Machine>.Input?
    return { input in
      if let previous { _ = try run(previous, in: before) }
      previous = input
      return SimulatedStep(
        before: before, command: input.command, context: input.context, outcome: try run(input, in: after),
        after: after)
    }
  }

  /// Freezes and restores the machine at ever longer intervals, and throws the first fault.
  ///
  /// Counter-example to leaving that to the cluster: no host of a short run lags enough to need a snapshot, or a later
  /// command overwrites the row that it lost.
  func checkSnapshots(in journal: CommandJournal<Machine>) throws {
    var (current, done) = (try ScratchMachine(in: parent, machine.open), 0)
    var chunks = try current.chunks()
    while done < journal.inputs.count {
      // It is read only after the commands, because some stores pin their data only at the first read.
      let frozen = try current.machine.freeze()
      let end = min(done + 1 + done / 4, journal.inputs.count)
      try current.machine.begin()
      for (input, expected) in zip(journal.inputs[done..<end], journal.outcomes[done..<end]) {
        let actual = try current.machine.apply(input.command, at: input.context)
        try demand(
          actual.encoded() == expected.encoded(),
          "a snapshot lacks data, or apply isn't deterministic: after a restore, \(excerpt(of: input.command)) gave \(excerpt(of: actual)) instead of \(excerpt(of: expected))"
        )
      }
      try current.machine.commit()
      try demand(
        try writtenChunks(of: frozen) == chunks,
        "the result of freeze() changes afterwards, by command \(end) of the run")
      (chunks, done) = (try current.chunks(), end)
      current = try ScratchMachine(in: parent, machine.open)
      try demand(
        try current.restore(chunks, records: []),
        "restore doesn't bring back what was frozen after command \(end) of the run")
    }
  }
}
