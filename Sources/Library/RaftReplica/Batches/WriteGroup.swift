import RaftCore

/// The commands of one call. They are known to be readable, and get consecutive tickets.
struct WriteGroup: Sendable {
  struct Write {
    /// The offset at which its bytes end.
    let end: Int
    /// The lowest feature level and machine version that support it.
    let level: UInt8
    let version: Int
  }

  let kind: OperationKind
  private(set) var commands = ByteWriter()
  private(set) var writes: [Write] = []

  init(_ kind: OperationKind, capacity: Int) {
    self.kind = kind
    writes.reserveCapacity(capacity)
  }

  /// Adds the command that `encode` writes, unless that returns false.
  @inline(__always)
  mutating func add(level: UInt8, version: Int, _ encode: (inout ByteWriter) -> Bool) -> Bool {
    let start = commands.count
    guard encode(&commands) else {
      commands.bytes.removeLast(commands.count - start)
      return false
    }
    writes.append(Write(end: commands.count, level: level, version: version))
    return true
  }

  /// Returns the place of a command.
  @inline(__always)
  func range(at position: Int) -> Range<Int> {
    (position == 0 ? 0 : writes[position - 1].end)..<writes[position].end
  }
}
