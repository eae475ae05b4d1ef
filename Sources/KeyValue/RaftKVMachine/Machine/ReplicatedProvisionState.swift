import RaftCore

/// What the nodes know about each other's provision files. The machine stores it without looking into it, so the nodes' rules
/// can change without a feature level.
///
/// Layout: the revision (8 bytes, little-endian), and the content after its length (4 bytes).
package struct ReplicatedProvisionState: ByteCodable, Hashable, Sendable {
  /// The feature level from which a log may contain it.
  package static var level: UInt8 { 10 }
  package static var contentBytesMax: Int { 1 << 20 }

  /// The revision at which it was stored; 0 if there is none yet.
  package var revision: UInt64 = 0
  package var content: Bytes = []

  package init() {}

  package func encode(into writer: inout ByteWriter) {
    writer.write(revision)
    writer.write(content)
  }

  package init(from reader: inout ByteReader) throws(MalformedBytes) {
    revision = try reader.readUInt64()
    content = try reader.readBytes()
    guard content.count <= Self.contentBytesMax else {
      throw MalformedBytes("a provision record of \(content.count) bytes", offset: reader.offset)
    }
  }
}

extension KeyValueMachine {
  var provisionRecord: ReplicatedProvisionState {
    keyspace.backend.get(StoredSettings.provisionKey).flatMap { try? ReplicatedProvisionState(decoding: $0) }
      ?? ReplicatedProvisionState()
  }

  /// Stores a record, unless another node has done so since its author read the previous one.
  mutating func store(_ record: ReplicatedProvisionState) -> KeyValueOutcome {
    guard record.revision == provisionRecord.revision else { return .changed }
    var stored = record
    stored.revision = keyspace.revision
    keyspace.backend.put(stored.encoded(), for: StoredSettings.provisionKey)
    return .done
  }
}
