import RaftCore

/// A key, and the version that it must still have.
public struct WatchedKey: ByteCodable, Hashable {
  package var namespace: Bytes
  package var key: Bytes
  /// The revision of its last change; 0 if there was no such key.
  package var version: UInt64

  /// The mark in a version that says: the key was absent at the revision in the other bits. A query for versions asks
  /// for such answers by this version.
  package static let absence: UInt64 = 1 << 63

  /// Creates a watched key.
  package init(namespace: Bytes, key: Bytes, version: UInt64) {
    self.namespace = namespace
    self.key = key
    self.version = version
  }

  public func encode(into writer: inout ByteWriter) {
    writer.write(namespace)
    writer.write(key)
    writer.write(version)
  }

  public init(from reader: inout ByteReader) throws(MalformedBytes) {
    namespace = try reader.readBytes()
    key = try reader.readBytes()
    version = try reader.readUInt64()
  }
}
