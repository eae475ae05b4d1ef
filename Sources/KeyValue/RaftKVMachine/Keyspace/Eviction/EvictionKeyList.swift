import RaftCore

/// The victims of an ``EvictionBatch``, which stay encoded until their turn. Counter-example to an array of keys: thousands of
/// small arrays live at once, and in a large heap, allocating them costs more than removing the keys.
struct EvictionKeyList: ByteCodable, Hashable, Sequence {
  /// A ``WatchedKey`` that shares the memory of its list.
  struct Victim {
    let namespace: Bytes
    let key: ArraySlice<UInt8>
    let version: UInt64
  }

  struct Iterator: IteratorProtocol {
    fileprivate var reader: ByteReader
    /// The namespace of the last victim, which the next one usually shares.
    fileprivate var namespace: Bytes = []
    /// The number of calls of ``next()`` so far.
    fileprivate(set) var position = 0

    mutating func next() -> Victim? {
      position += 1
      return reader.remaining > 0 ? try? read() : nil
    }

    private mutating func read() throws(MalformedBytes) -> Victim {
      namespace = try reader.readBytes(usually: namespace)
      let key = try reader.readSlice(try reader.readCount(elementBytes: 1))
      return Victim(namespace: namespace, key: key, version: try reader.readUInt64())
    }
  }

  private(set) var count = 0
  private var bytes: Bytes = []

  init(_ keys: [WatchedKey] = []) {
    for key in keys { append(Victim(namespace: key.namespace, key: key.key[...], version: key.version)) }
  }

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

  mutating func append(_ victim: Victim) {
    var writer = ByteWriter()
    swap(&writer.bytes, &bytes)
    writer.write(victim.namespace)
    writer.write(UInt32(victim.key.count))
    writer.writeRaw(victim.key)
    writer.write(victim.version)
    (bytes, count) = (writer.bytes, count + 1)
  }

  func encode(into writer: inout ByteWriter) {
    writer.write(UInt32(count))
    writer.writeRaw(bytes)
  }

  func makeIterator() -> Iterator { Iterator(reader: ByteReader(bytes)) }
}
