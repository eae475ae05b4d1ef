import RaftCore
import RaftReplica

/// A number to which commands add. It shows whether a command ran never, once or twice.
struct Register: StateMachine {
  struct Add: ByteCodable {
    var amount: Int
    /// The number of further bytes: none, or at least 100. Their pattern shows if any are out of place.
    var padding = 0

    init(_ amount: Int, padding: Int = 0) { (self.amount, self.padding) = (amount, padding) }

    func encode(into writer: inout ByteWriter) {
      amount.encode(into: &writer)
      writer.writeRaw(pattern)
    }

    init(from reader: inout ByteReader) throws(MalformedBytes) {
      amount = try Int(from: &reader)
      guard reader.remaining >= 100 else { return }
      padding = reader.remaining
      guard try reader.readRaw(padding) == pattern else { throw MalformedBytes("wrong padding", offset: 8) }
    }

    private var pattern: Bytes {
      var bytes = Bytes(0..<251)
      while bytes.count < padding { bytes += bytes }
      return Bytes(bytes.prefix(padding))
    }
  }

  var value = 0
  var times: [UInt64] = []

  mutating func apply(_ command: Add, at context: ApplyContext) -> Int {
    value += command.amount
    times.append(context.time)
    return value
  }

  func read(_ query: Void) -> Register { self }

  func snapshot(into writer: inout SnapshotWriter) {
    writer.write(value)
    writer.write(contentsOf: times)
  }

  mutating func restore(from reader: inout SnapshotReader) throws(MalformedBytes) {
    value = try reader.read()
    times = try reader.readArray()
  }
}
