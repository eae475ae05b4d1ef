import RaftStore

/// A state machine that lives in a database only if its store asks for that, and hands over its changes only for a flush.
package protocol TableMachine {
  var hasTables: Bool { get }

  /// Makes `state` the machine's storage, including any data already in it. An error becomes the state's failure.
  mutating func keepTables(in state: MachineState)

  /// Gives the state the late changes for its next flush.
  mutating func prepareFlush()
}

extension StateMachine {
  /// Whether the machine uses a store's state if there is one.
  package static var canKeepState: Bool {
    self is any StoredStateMachine.Type || self is any TableMachine.Type
  }

  /// Makes `state` the storage of a machine that ``canKeepState``.
  mutating func attach(to state: MachineState) {
    if var stored = self as? any StoredStateMachine {
      stored.keep(in: state)
      self = stored as? Self ?? self
    }
    withTables { $0.keepTables(in: state) }
  }

  mutating func withTables(_ body: (inout any TableMachine) -> Void) {
    guard var machine = self as? any TableMachine else { return }
    body(&machine)
    self = machine as? Self ?? self
  }
}
