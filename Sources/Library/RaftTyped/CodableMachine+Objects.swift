import RaftStore

// Counter-example to trusting the copy of a struct: its field is an object with a sum. The snapshot of entry 497 is written
// while three more additions are applied, and after a restart, 500 additions read 503.

extension CodableMachine {
  package func freeze(in view: MachineStateView?) -> Self { unshared() }

  /// Returns a copy that shares no object with this machine.
  func unshared() -> Self {
    // If the state can't be encoded, the snapshot says why.
    guard Self.holdsObject(state, depth: 12),
      var fields = try? CodableValueTree(encoding: tables.withoutRows(state)).decode(State.self)
    else { return self }
    for slot in tables.slots { slot.set(slot.table(in: state).rows, in: &fields) }
    var copy = self
    copy.state = fields
    return copy
  }

  /// Returns whether a value has an encodable object in it. One element stands for its collection, so this is quick.
  private static func holdsObject(_ value: Any, depth: Int) -> Bool {
    if type(of: value) is AnyClass { return value is any Encodable }
    let mirror = Mirror(reflecting: value)
    let isCollection = [.collection, .dictionary, .set].contains(mirror.displayStyle)
    return depth > 0
      && mirror.children.prefix(isCollection ? 1 : 1_000).contains { holdsObject($0.value, depth: depth - 1) }
  }
}
