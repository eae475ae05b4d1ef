extension ReplicaOptions {
  /// Returns the options with what a ``CodableStateMachine`` or a ``DurableStateMachine`` gets without asking.
  ///
  /// Other machines aren't checked, because they have never had to write equal states as equal bytes.
  func completed<Machine: StateMachine>(for machine: Machine) throws(ReplicaOptionsError) -> ReplicaOptions {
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
    guard checks == nil, isChecked else { return options }
    options.checks = StateCheckOptions()
    // Counter-example to stopping: a type calls `set.encode(to:)`, so equal states have different bytes. Its program
    // has worked for a year, and loses a replica with a new version of this library.
    options.checks?.stopsOutvotedReplica = false
    return options
  }
}
