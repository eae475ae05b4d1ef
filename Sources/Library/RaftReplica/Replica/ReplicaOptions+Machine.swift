extension ReplicaOptions {
  /// Returns the options with what a ``CodableStateMachine`` or a ``DurableStateMachine`` gets without asking.
  ///
  /// Other machines aren't checked, because they have never had to write equal states as equal bytes.
  ///
  /// - Parameter isSimulated: Whether the replica runs in a test, where a repair would hide the difference that it looks for.
  func completed<Machine: StateMachine>(for machine: Machine, isSimulated: Bool = false)
    throws(ReplicaOptionsError) -> ReplicaOptions
  {
    let described = machine as? any AnyCodableMachine
    if let fault = described?.fault { throw ReplicaOptionsError(faults: [fault]) }
    guard !servesClients || Machine.isTyped else {
      throw ReplicaOptionsError(faults: ["servesClients needs a TypedStateMachine"])
    }
    var options = self
    (options.machineOutline, options.isCodableMachine) = (described?.outline, described != nil)
    options.isCustomMachine = Machine.knownBackups == nil
    options.commandSchema = checksCommandFields ? described.map { type(of: $0).commandSchema.bytes } : nil
    let isChecked = described != nil ? checksCodableMachine : Machine.hasOwnFiles && checksDurableMachine
    if checks == nil, isChecked {
      options.checks = StateCheckOptions()
      options.checks?.isImplied = true
      // Counter-example to waiting for an operator: a type calls `set.encode(to:)`, so equal states have different bytes. Its
      // program has worked for a year, and loses a replica with a new version of this library.
      options.checks?.repairsOutvotedReplica = described != nil && !isSimulated
      // A machine with files does wait, because an unasked copy of its data could fill the disks of the sound members.
      options.checks?.stopsOutvotedReplica = described == nil && !isSimulated
    }
    if options.checks?.repairsOutvotedReplica == true {
      options.build = MachineBuildFingerprint.of(
        Machine.self, in: isSimulated ? "" : MachineBuildFingerprint.ofProcess)
    }
    if !isSimulated { options.hashSeed = .random(in: 0 ... .max) }
    return options
  }
}
