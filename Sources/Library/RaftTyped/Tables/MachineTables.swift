import RaftCore

/// The tables of a ``CodableMachine``, as its commands use them. The rows themselves are in the machine's state.
struct MachineTables: Sendable {
  let slots: [TableSlot]
  /// The reason why no replica can run the machine; nil if there is none.
  let fault: String?
  /// For each table, whether it still stands for a `Dictionary`, because no command of its first version has run. It is
  /// then written as one, so that old replicas can read the snapshot.
  var isDictionary: [Bool]
  /// For each table, the number of its rows in the machine's initial state.
  let initialCounts: [Int]
  /// The rows from before the running command. It is empty between commands.
  private var saved: [TableRows] = []

  init<State: CodableStateMachine>(of state: inout State) {
    let layout = TableLayout(of: state)
    (slots, fault, isDictionary) = (layout.slots, layout.fault, layout.slots.map { $0.firstVersion > 1 })
    initialCounts = layout.slots.map { [state] in $0.table(in: state).count }
    withUnsafeMutablePointer(to: &state) { settle(in: $0) }
  }

  mutating func beginCommand(in state: UnsafeMutableRawPointer) {
    for position in slots.indices { saved.append(slots[position].storage(in: state).pointee.rows) }
  }

  /// Takes ``beginCommand(in:)`` back, because the command hasn't run.
  mutating func cancelCommand() { saved.removeAll(keepingCapacity: true) }

  /// Keeps or undoes the changes of a command that has run at a version of the cluster.
  mutating func endCommand(in state: UnsafeMutableRawPointer, version: Int, hasThrown: Bool) {
    for position in slots.indices where version >= slots[position].firstVersion {
      if isDictionary[position] { isDictionary[position] = false }
      if hasThrown { slots[position].storage(in: state).pointee = TableStorage(saved[position]) }
    }
    saved.removeAll(keepingCapacity: true)
    settle(in: state)
  }

  func settle(in state: UnsafeMutableRawPointer) {
    for position in slots.indices {
      let table = slots[position].storage(in: state)
      table.pointee.settle()
      table.pointee.spellings.settle(isDictionary: isDictionary[position])
    }
  }

  /// Returns the state with a marker in the place of each table, or of those that don't stand for a dictionary.
  func withoutRows<State>(_ state: State, keepsDictionaries: Bool = false) -> State {
    var bare = state
    for (slot, isDictionary) in zip(slots, isDictionary) where !(keepsDictionaries && isDictionary) {
      slot.set(TableRows(slot.type, marker: TableSlot.marker), in: &bare)
    }
    return bare
  }

  /// Completes a state that was decoded from some fields.
  ///
  /// - Returns: The positions of the tables whose rows are stored apart.
  mutating func adopt<State>(_ state: inout State, from fields: CodedBytes, initial: State)
    throws(MalformedBytes) -> [Int]
  {
    var apart: [Int] = []
    for (position, slot) in slots.enumerated() {
      switch try fields.leaf(at: slot.path) {
      case nil: slot.set(slot.table(in: initial).rows, in: &state)
      case .string(let text)? where text.hasPrefix(TableSlot.marker):
        isDictionary[position] = false
        apart.append(position)
      default: try markAsDictionary(position, of: State.self)
      }
    }
    withUnsafeMutablePointer(to: &state) { settle(in: $0) }
    return apart
  }

  mutating func markAsDictionary(_ position: Int, of machine: Any.Type) throws(MalformedBytes) {
    guard slots[position].firstVersion > 1 else {
      throw MalformedBytes(Self.undeclaredConversion(of: slots[position].name, in: "\(machine)"), offset: 0)
    }
    isDictionary[position] = true
  }

  static func undeclaredConversion(of table: String, in machine: String) -> String {
    "'\(table)' was a Dictionary, and is now a Table, which undoes the changes of a command that throws. Raise "
      + "\(machine).version, and declare the new number in convertedTables, as in [\"\(table)\": 2]"
  }
}

extension TableSlot {
  /// Throws unless rows that were stored with keys of a format can be read.
  func expect(keyFormat: String) throws(MalformedBytes) {
    guard keyFormat != type.keys.format else { return }
    throw MalformedBytes(
      "the table '\(name)' was stored with keys of (\(keyFormat)), and now has (\(type.keys.format)). A key can't change: "
        + "add a second table, and move the rows with commands", offset: 0)
  }
}
