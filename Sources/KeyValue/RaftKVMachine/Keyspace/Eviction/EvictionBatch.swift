import RaftCore

/// The removal of keys to make room. A node whose data is too large chooses them, and all replicas remove them.
///
/// Layout, integers little-endian: the revision and the bytes (8 bytes each), the number of victims (4 bytes), and each
/// as a ``WatchedKey``.
package struct EvictionBatch: ByteCodable, Hashable {
  /// The revision of the data from which the victims were chosen.
  var revision: UInt64
  /// The amount to free, in bytes. The remaining victims then stay.
  var bytes: Int
  /// The keys, in the order in which to remove them, each with the version that was chosen.
  var victims: EvictionKeyList

  /// The size that a record is taken to have beyond its key and value. That is about right for a key with an expiry.
  /// For others it's too much, and the next eviction then removes the rest.
  static var overheadBytes: Int { 48 }

  /// The name of the command in the events of evicted keys.
  package static var eventName: String { "evicted" }

  init(revision: UInt64, bytes: Int, victims: [WatchedKey]) {
    (self.revision, self.bytes, self.victims) = (revision, bytes, EvictionKeyList(victims))
  }

  package func encode(into writer: inout ByteWriter) {
    writer.write(revision)
    writer.write(UInt64(truncatingIfNeeded: bytes))
    victims.encode(into: &writer)
  }

  package init(from reader: inout ByteReader) throws(MalformedBytes) {
    self.init(revision: try reader.readUInt64(), bytes: Int(clamping: try reader.readUInt64()), victims: [])
    victims = try EvictionKeyList(from: &reader)
  }
}

/// The removal of keys from namespaces that exceed their own limits. The leader chooses them.
package struct NamespaceEviction: Hashable, Sendable {
  var victims: EvictionKeyList
}
