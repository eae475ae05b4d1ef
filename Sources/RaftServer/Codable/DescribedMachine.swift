import RaftTransport

/// A ``CodableMachine`` as a starting replica sees it, whatever its state is.
protocol DescribedMachine {
  /// The names by which it recognizes its folder and its peers; nil if it has no fields.
  var outline: MachineOutline? { get }
  var emptiedFields: EmptiedFields { get }
}

extension CodableMachine: DescribedMachine {
  var outline: MachineOutline? {
    guard case .open(let draft)? = try? ValueDraft.part(state, at: .root, isDeferring: true),
      draft.whole == nil, draft.elements == nil
    else { return nil }
    // The encoding omits a field that is nil, and the mirror lacks the names in `CodingKeys`.
    let fields = draft.fields.map(\.name) + Mirror(reflecting: state).children.compactMap(\.label)
    return fields.isEmpty ? nil : MachineOutline(type: "\(State.self)", fields: fields)
  }
}

extension ReplicaOptions {
  /// Returns the options with what a ``CodableStateMachine`` gets without asking.
  func completed(for machine: (any DescribedMachine)?) -> ReplicaOptions {
    guard let machine else { return self }
    var options = self
    options.machineOutline = machine.outline
    guard checks == nil, checksCodableMachine else { return options }
    options.checks = StateCheckOptions()
    // Counter-example to stopping: a type calls `set.encode(to:)`, so equal states have different bytes. Its program
    // has worked for a year, and loses a replica with a new version of this library.
    options.checks?.stopsOutvotedReplica = false
    return options
  }
}
