import RaftCore

import struct RaftSystem.ByteArrayBuilder

/// The hash table of a large hash or set, or of the scores of a sorted set, as the record of its key describes it.
///
/// Short members share pages, the ``CollectionMemberBucket``s, so that a command for many of them touches few records. Unlike in a tree, a
/// command for one member writes a single short page. Every other member is *loose*: it has a record of its own.
///
/// The limits here decide stored bytes, so changing one needs a feature level.
struct BucketTable: Hashable, Sendable {
  /// The size of the three stored fields.
  static var fieldBytes: Int { 24 }
  /// The longest member that a bucket takes, together with its value.
  static var entryBytesMax: Int { 128 }
  /// The size beyond which a bucket splits, that up to which it looks for a merge, and the largest result of one.
  static var bucketBytesMax: Int { 768 }
  static var underfullBytes: Int { 128 }
  static var mergedBytesMax: Int { 512 }

  /// The number of buckets. There are none without a short member.
  var count = 0
  var looseCount = 0
  /// The place from which short members may still be loose; 0 for none. They are from before feature level 10, or the
  /// ``LooseMemberPolicy`` has left them.
  var unconvertedPlace: UInt64 = 0

  /// Whether a bucket may have a member of some length.
  func mayHold(memberBytes: Int) -> Bool { count > 0 && memberBytes <= Self.entryBytesMax }

  /// Whether a bucket takes an entry. Its key has the hash and the member.
  static func takes(_ key: BorrowedBytes, _ value: BorrowedBytes) -> Bool {
    key.count + value.count <= StoredCollection.hashBytes + entryBytesMax
  }

  static func isReadable(_ bytes: BorrowedBytes) -> Bool {
    bytes.count >= fieldBytes && (bytes.littleEndian(at: 0) | bytes.littleEndian(at: 8)) < 1 << 61
      && bytes.littleEndian(at: 16) < StoredCollection.placesEnd
  }

  /// Takes the content of readable bytes.
  mutating func read(_ bytes: BorrowedBytes) {
    (count, looseCount) = (Int(bytes.littleEndian(at: 0)), Int(bytes.littleEndian(at: 8)))
    unconvertedPlace = bytes.littleEndian(at: 16)
  }

  func write(to payload: inout ByteArrayBuilder) {
    // A damaged snapshot can have uncounted records, and removing them makes a count negative.
    payload.append(littleEndian: UInt64(max(count, 0)))
    payload.append(littleEndian: UInt64(max(looseCount, 0)))
    payload.append(littleEndian: unconvertedPlace)
  }
}
