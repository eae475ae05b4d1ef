import RaftTransport

extension HostedMachine {
  /// The names by which the machine recognizes its directory and its peers; nil if it has no fields, or too many.
  var outline: MachineSchema? {
    names.flatMap { MachineSchema(type: $0.type, fields: $0.fields, tables: $0.tables) }
  }
}

extension ReplicaOptions {
  /// Returns the options with what a ``CodableStateMachine`` or a ``DurableStateMachine`` gets without asking.
  ///
  /// Other machines aren't checked, because they have never had to write equal states as equal bytes.
  ///
  /// - Parameter isSimulated: Whether the replica runs in a test, where a repair would hide the difference that it looks for.
  func completed<Machine: StateMachine>(for machine: Machine, isSimulated: Bool = false)
    throws(ReplicaOptionsError) -> ReplicaOptions
  {
    let (hosted, traits) = (machine.hosted, Machine.traits)
    if let fault = hosted.fault { throw ReplicaOptionsError(faults: [fault]) }
    guard !servesClients || Machine.isTyped else {
      throw ReplicaOptionsError(faults: ["servesClients needs a TypedStateMachine"])
    }
    var options = self
    (options.machineOutline, options.isCodableMachine) = (hosted.outline, traits.isCodable)
    (options.isCustomMachine, options.isSimulated) = (traits.isOfProgram, isSimulated)
    options.commandSchema = checksCommandFields ? traits.commandType.map { CommandSchema(of: $0).bytes } : nil
    let isChecked = traits.isCodable ? checksCodableMachine : traits.hasOwnFiles && checksDurableMachine
    if checks == nil, isChecked {
      options.checks = StateCheckOptions()
      options.checks?.isImplied = true
      // Counter-example to waiting for an operator: a type calls `set.encode(to:)`, so equal states have different bytes. Its
      // program has worked for a year, and loses a replica with a new version of this library.
      options.checks?.repairsOutvotedReplica = traits.isCodable && !isSimulated
      // A machine with files does wait, because an unasked copy of its data could fill the disks of the sound members.
      options.checks?.stopsOutvotedReplica = !traits.isCodable && !isSimulated
    }
    if options.checks?.repairsOutvotedReplica == true {
      options.build = MachineBuildFingerprint.of(
        Machine.self, in: isSimulated ? "" : MachineBuildFingerprint.ofProcess)
    }
    if !isSimulated { options.hashSeed = .random(in: 0 ... .max) }
    return options
  }
}
