import RaftCore

/// The victims of an ``Eviction``, which stay encoded until their turn. Counter-example to an array of keys: thousands of
/// small arrays live at once, and in a large heap, allocating them costs more than removing the keys.
struct VictimList: ByteCodable, Hashable, Sequence {
  struct Iterator: IteratorProtocol {
    fileprivate var reader: ByteReader
    /// The number of calls of ``next()`` so far.
    fileprivate(set) var position = 0

    mutating func next() -> WatchedKey? {
      position += 1
      return reader.remaining > 0 ? try? WatchedKey(from: &reader) : nil
    }
  }

  private var count = 0
  private var bytes: Bytes = []

  init(_ keys: [WatchedKey] = []) { for key in keys { append(key) } }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    count = try reader.readCount(elementBytes: 16)
    var ahead = reader
    for _ in 0..<count {
      _ = try ahead.readPart()
      _ = try ahead.readPart()
      _ = try ahead.readUInt64()
    }
    bytes = try reader.readRaw(reader.remaining - ahead.remaining)
  }

  var isEmpty: Bool { count == 0 }

  mutating func append(_ key: WatchedKey) {
    var writer = ByteWriter()
    swap(&writer.bytes, &bytes)
    key.encode(into: &writer)
    (bytes, count) = (writer.bytes, count + 1)
  }

  func encode(into writer: inout ByteWriter) {
    writer.write(UInt32(count))
    writer.writeRaw(bytes)
  }

  func makeIterator() -> Iterator { Iterator(reader: ByteReader(bytes)) }
}
