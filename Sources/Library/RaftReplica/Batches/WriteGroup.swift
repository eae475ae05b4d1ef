import RaftCore

/// The commands of one call, as the operations of a batch. They are known to be readable, and get consecutive tickets.
struct WriteGroup: Sendable {
  struct Write {
    /// The offset at which its bytes end.
    let end: Int
    /// The lowest feature level and machine version that support it.
    let level: UInt8
    let version: Int
  }

  let kind: OperationKind
  private(set) var operations = ByteWriter()
  private(set) var writes: [Write] = []

  init(_ kind: OperationKind, capacity: Int) {
    self.kind = kind
    writes.reserveCapacity(capacity)
  }

  /// Adds the command that `encode` writes, unless that returns false.
  @inline(__always)
  mutating func add(level: UInt8, version: Int, _ encode: (inout ByteWriter) -> Bool) -> Bool {
    var (start, isWritten) = (operations.count, false)
    operations.writeOperation(kind, .none) { isWritten = encode(&$0) }
    guard isWritten else {
      operations.bytes.removeLast(operations.count - start)
      return false
    }
    writes.append(Write(end: operations.count, level: level, version: version))
    return true
  }
}
