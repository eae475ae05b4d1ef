import RaftReplica

/// The counter as the guides teach it.
struct Counter: TypedStateMachine {
  static let commands: [any TypedCommand<Counter>.Type] = [Add.self, AddWithPayload.self]
  var total = 0
}

/// A command with 16 bytes of data.
struct Add: TypedCommand {
  static let name = "add"
  var amount: Int
  var caller: Int

  func apply(to counter: inout Counter, at context: ApplyContext) -> Int {
    counter.total += amount
    return counter.total
  }
}

/// A longer command.
struct AddWithPayload: TypedCommand {
  static let name = "addWithPayload"
  var amount: Int
  var caller: Int
  var payload: [UInt8]

  func apply(to counter: inout Counter, at context: ApplyContext) -> Int {
    counter.total += amount
    return counter.total
  }
}

/// The same counter without `Codable`, which shows what the typed commands add.
struct ByteCounter: StateMachine {
  private var total: UInt64 = 0

  mutating func apply(_ command: Bytes, at context: ApplyContext) -> UInt64 {
    total += UInt64(command[0])
    return total
  }

  func read(_ query: Void) -> UInt64 { total }
  func snapshot(into writer: inout SnapshotWriter) { writer.write(total) }
  mutating func restore(from reader: inout SnapshotReader) throws(MalformedBytes) {
    total = try reader.read()
  }
}
