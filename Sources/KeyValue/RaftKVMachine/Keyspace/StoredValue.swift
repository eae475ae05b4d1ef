import RaftCore

import struct RaftSystem.ByteArrayBuilder

/// The value of a stored key. It has a kind, the revision of its last change, and an optional expiry.
///
/// Layout: the format (1 byte), the kind, flags (bit 0: it has an expiry; bit 1: it is paged), the version and the expiry
/// (8 bytes each, little-endian), and the payload up to the end.
package struct StoredValue: Hashable, Sendable {
  /// The kind of the payload.
  package enum Kind: UInt8, Hashable, Sendable, CaseIterable {
    /// Bytes. A count of distinct elements is also a string.
    case string = 1
    /// A JSON text other than a string.
    case json = 2
    /// A bloom filter.
    case bloomFilter = 3
    /// Fields with values. `StoredCollection` describes the payload of this kind and the following ones.
    case hash = 4
    /// Unordered members.
    case set = 5
    /// Members ordered by score.
    case sortedSet = 6
    /// Elements in order.
    case list = 7
    /// Entries in the order of their IDs, which only increase.
    case stream = 8
  }

  /// The kind of the payload.
  package var kind: Kind
  /// The revision of the last change.
  package var version: UInt64
  /// The time when the value expires, in milliseconds since 1970; nil if it doesn't.
  package var expiry: UInt64?
  /// The value itself.
  package var payload: Bytes

  /// Creates a value. ``Keyspace`` sets the version when it stores the value.
  package init(kind: Kind, payload: Bytes, expiry: UInt64? = nil, version: UInt64 = 0) {
    self.kind = kind
    self.version = version
    self.expiry = expiry
    self.payload = payload
  }

  /// The stored form of the value.
  package var encoded: Bytes { Header(kind, expiry: expiry, version: version).record(with: payload).array }

  /// Reads the output of ``encoded``, or returns nil if `bytes` are invalid.
  package init?(encoded bytes: Bytes) {
    guard let header = Header(bytes), !header.isPaged else { return nil }
    self.init(
      kind: header.kind, payload: Bytes(bytes[header.length...]), expiry: header.expiry,
      version: header.version)
  }

  /// The fields before the payload. They can be read without copying the payload, which may be long.
  package struct Header {
    package var kind: Kind
    /// Whether the payload in the record is the head of a ``PagedValueHead``.
    var isPaged = false
    var version: UInt64
    var expiry: UInt64?
    var length: Int

    init(_ kind: Kind, expiry: UInt64?, version: UInt64) {
      (self.kind, self.version, self.expiry, length) = (kind, version, expiry, expiry == nil ? 11 : 19)
    }

    /// Writes the bytes before the payload.
    @inline(__always)
    func write(to record: inout ByteArrayBuilder) {
      record.append(StoredValue.format)
      record.append(kind.rawValue)
      record.append((expiry == nil ? 0 : StoredValue.expiryFlag) | (isPaged ? StoredValue.pagedFlag : 0))
      record.append(littleEndian: version)
      if let expiry { record.append(littleEndian: expiry) }
    }

    /// Returns the stored form of a value.
    func record(with payload: some ByteString) -> InlineBytes {
      InlineBytes(upTo: length + payload.count) {
        write(to: &$0)
        $0.append(string: payload)
      }
    }

    package init?(_ bytes: Bytes) {
      guard let header = bytes.lend({ Header(borrowed: $0) }) else { return nil }
      self = header
    }

    @inline(__always)
    init?(borrowed bytes: BorrowedBytes) {
      guard bytes.count >= 11, bytes[0] == StoredValue.format, let kind = Kind(rawValue: bytes[1]),
        bytes[2] & ~(StoredValue.expiryFlag | StoredValue.pagedFlag) == 0
      else { return nil }
      self.kind = kind
      isPaged = bytes[2] & StoredValue.pagedFlag != 0
      version = bytes.littleEndian(at: 3)
      length = 11
      guard bytes[2] & StoredValue.expiryFlag != 0 else { return }
      guard bytes.count >= 19 else { return nil }
      expiry = bytes.littleEndian(at: 11)
      length = 19
    }

    func isExpired(at time: UInt64) -> Bool { expiry.map { $0 <= time } ?? false }
  }

  /// The part of a stored value that is always read. It holds the header, and all of a short value.
  static var headRange: Range<Int> { 0..<64 }

  private static let format: UInt8 = 1
  private static let expiryFlag: UInt8 = 1
  private static let pagedFlag: UInt8 = 2
}
