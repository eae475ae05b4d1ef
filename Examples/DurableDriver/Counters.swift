import RaftCore

/// The state machine. The payload of an entry is the key to increment.
struct Counters {
  var values: [String: UInt64] = [:]

  mutating func increment(_ key: String) -> UInt64 {
    values[key, default: 0] += 1
    return values[key, default: 0]
  }
}

extension Counters: ByteCodable {
  /// Sorts the keys, so that all nodes write the same bytes for the same state.
  func encode(into writer: inout ByteWriter) {
    writer.write(UInt32(values.count))
    for (key, value) in values.sorted(by: <) {
      writer.write(key)
      writer.write(value)
    }
  }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    for _ in 0..<(try reader.readCount(elementBytes: 12)) {
      let key = try reader.readString()
      values[key] = try reader.readUInt64()
    }
  }
}
