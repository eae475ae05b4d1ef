import RaftCore

import struct RaftSystem.ByteFiller

/// The record of a key that holds a hash, set, sorted set, list, or stream.
///
/// Each member has its own record, whose key contains the number of the collection. So changing one member
/// costs the same however many there are. Removing or renaming a collection changes only the record of its
/// key. The members of removed collections are deleted gradually.
struct StoredCollection: Hashable, Sendable {
  let namespace: Bytes
  let key: Bytes
  let kind: StoredValue.Kind
  /// The unique number of the collection, which is never reused.
  let id: UInt64
  /// The number of members.
  var count = 0
  /// The position of a list's first element.
  var first: Int64 = 0
  /// The number of additions to the last block since it was counted. Lists have no blocks, so the record stores it
  /// in place of ``first``.
  var appendedCount: Int {
    get { Int(first) }
    set { first = Int64(newValue) }
  }
  /// The earliest expiry of a hash's fields; nil if none expires. The record stores it in place of ``first``.
  var fieldExpiry: UInt64? {
    get { kind == .hash && first > 0 ? UInt64(first) : nil }
    set { first = Int64(clamping: newValue ?? 0) }
  }
  /// Whether the collection has ever exceeded the size that Redis stores in a compact format. This affects
  /// only `OBJECT ENCODING` and scans.
  var isLarge = false
  /// Whether all members so far have been integers.
  var isOfIntegers = true
  /// Whether blocks count the members. See ``OrderIndex``.
  var hasBlocks = false
  var expiry: UInt64?
  /// Whether the running command has created the collection.
  var isNew = false
  /// The additional state of a stream. See ``StreamState``.
  var details: Bytes = []

  /// The prefix of its members' keys.
  let prefix: Bytes

  init(_ kind: StoredValue.Kind, id: UInt64, namespace: Bytes, key: Bytes) {
    (self.kind, self.id, self.namespace, self.key) = (kind, id, namespace, key)
    prefix = Self.prefix(of: id, in: namespace)
  }

  // MARK: - Record

  /// Returns the length of the payload. It has the number, the count, and the first position (8 bytes each,
  /// little-endian), the flags, and the state of a stream.
  private static func payloadBytes(of kind: StoredValue.Kind) -> Int { kind == .stream ? payloadBytes : 25 }
  /// The maximum length of the payload.
  static let payloadBytes = 25 + detailsBytes

  /// The length of a stream's ``details``.
  static let detailsBytes = 42
  /// The maximum number and count in a snapshot, so that adding to them doesn't overflow.
  private static let numberMax: UInt64 = 1 << 62

  /// Reads the value of a key, or returns nil if it isn't a collection.
  init?(_ value: StoredValue, namespace: Bytes, key: Bytes) {
    self.init(value.kind, value.payload, from: 0, expiry: value.expiry, namespace: namespace, key: key)
  }

  /// Reads the payload that begins at `start`, or returns nil if it isn't that of a collection.
  init?(
    _ kind: StoredValue.Kind, _ bytes: Bytes, from start: Int, expiry: UInt64?, namespace: Bytes, key: Bytes
  ) {
    guard kind.isCollection, Self.isReadable(bytes, from: start, kind) else { return nil }
    self.init(kind, id: bytes.littleEndian(at: start), namespace: namespace, key: key)
    count = Int(bytes.littleEndian(at: start + 8))
    first = Int64(bitPattern: bytes.littleEndian(at: start + 16))
    let flags = bytes[start + 24]
    (isLarge, isOfIntegers, hasBlocks) = (flags & 1 != 0, flags & 2 != 0, flags & 4 != 0)
    if kind == .stream { details = Bytes(bytes[(start + 25)...]) }
    self.expiry = expiry
  }

  var payload: Bytes {
    Bytes(upTo: 25 + details.count) {
      $0.append(littleEndian: id)
      // A damaged snapshot can have uncounted members, and removing them makes the count negative.
      $0.append(littleEndian: UInt64(max(count, 0)))
      $0.append(littleEndian: first)
      $0.append((isLarge ? 1 : 0) | (isOfIntegers ? 2 : 0) | (hasBlocks ? 4 : 0) as UInt8)
      $0.append(details)
    }
  }

  /// Whether bytes are a valid payload of a collection. The payload in a snapshot can come from an untrusted
  /// source.
  static func isReadable(_ bytes: Bytes, from start: Int, _ kind: StoredValue.Kind) -> Bool {
    guard bytes.count - start == payloadBytes(of: kind), bytes[start + 24] < 8 else { return false }
    let first = Int64(bitPattern: bytes.littleEndian(at: start + 16))
    return bytes.littleEndian(at: start) < numberMax && bytes.littleEndian(at: start + 8) < numberMax / 2
      && abs(first / 2) < Int64(numberMax / 4)
  }

  /// Returns the number of a stored collection, or nil for other values.
  static func id(ofRecord bytes: Bytes) -> UInt64? {
    guard let header = StoredValue.Header(bytes), header.kind.isCollection, bytes.count >= header.length + 8
    else { return nil }
    return bytes.littleEndian(at: header.length)
  }

  // MARK: - Member keys

  /// The groups of records that a collection has.
  enum Section: UInt8, CaseIterable {
    /// The members themselves, ordered by a hash and then by their bytes. Elements of a list are ordered by
    /// position.
    case members = 1
    /// The members of a sorted set, or the entries of a stream, in order.
    case order = 2
    /// The number of members in each block of that order.
    case blocks = 3
    /// The groups that read a stream, by name.
    case groups = 4
    /// The consumers of these groups.
    case consumers = 5
    /// The entries that consumers have received but not acknowledged.
    case pending = 6
    /// The expiry of each field of a hash that has one (8 bytes, big-endian), by field.
    case fieldExpiries = 7
    /// The same fields, each after its expiry. The values are empty.
    case expiringFields = 8
  }

  /// The sections that may have records. Looking into a section has a charge, which must stay the same for the
  /// collections that older versions know.
  var sections: [Section] {
    Section.allCases.filter { fieldExpiry != nil || $0 != .fieldExpiries && $0 != .expiringFields }
  }

  /// Returns the prefix of the members' keys for a collection.
  static func prefix(of id: UInt64, in namespace: Bytes) -> Bytes {
    KeyLayout.key(in: .members, namespace, rest: 8) { $0.append(bigEndian: id) }
  }

  /// Whether a key of ``StoredTable/members`` from an untrusted source has all of its parts.
  static func isReadable(member stored: Bytes) -> Bool {
    guard let rest = KeyLayout.splitNamespace(stored)?.rest, rest.count > 8 else { return false }
    return Section(rawValue: rest[rest.startIndex + 8]) != nil
  }

  /// Returns the stored key for an item in a section.
  func stored(_ section: Section, _ rest: some Collection<UInt8> = Bytes()) -> Bytes {
    Bytes(upTo: restOffset + rest.count) {
      $0.append(prefix)
      $0.append(section.rawValue)
      $0.append(Bytes(rest))
    }
  }

  /// The length of the prefix in a member's stored key, before the part passed to ``stored(_:_:)``.
  var restOffset: Int { prefix.count + 1 }

  /// Returns the stored key of a member that is looked up by its bytes. The key starts with a hash, so that
  /// clients can't control the order of the members. A random place then leads to a random member, and a
  /// number is enough to describe the position of a scan.
  func stored(member: some Collection<UInt8>) -> Bytes {
    let member = Bytes(member)
    return Bytes(upTo: restOffset + Self.hashBytes + member.count) {
      $0.append(prefix)
      $0.append(Section.members.rawValue)
      Self.append(place: Self.place(of: member), to: &$0)
      $0.append(member)
    }
  }

  /// The length of the hash in a member's stored key, in bytes.
  static let hashBytes = 6
  /// The end of all hash places.
  static let placesEnd: UInt64 = 1 << 48

  /// Returns the place of a member in the order of scans, which is never 0. Copies of a collection have the
  /// same order.
  private static func place(of member: Bytes) -> UInt64 { max(1, ByteHash.hash(member, seed: 0) >> 16) }

  static func bytes(ofPlace place: UInt64) -> Bytes {
    Bytes(upTo: hashBytes) { append(place: place, to: &$0) }
  }

  private static func append(place: UInt64, to key: inout ByteFiller) {
    key.append(bigEndian: UInt16(truncatingIfNeeded: place >> 32))
    key.append(bigEndian: UInt32(truncatingIfNeeded: place))
  }

  /// Returns the stored key of a list element.
  func stored(position: Int64) -> Bytes {
    Bytes(upTo: restOffset + 8) {
      $0.append(prefix)
      $0.append(Section.members.rawValue)
      $0.append(bigEndian: UInt64(bitPattern: position) ^ 1 << 63)
    }
  }
}

extension StoredValue.Kind {
  /// Whether the value consists of many records.
  package var isCollection: Bool {
    switch self {
    case .hash, .set, .sortedSet, .list, .stream: true
    case .string, .json, .bloomFilter: false
    }
  }

  /// Whether string commands can read the value.
  var isString: Bool { self == .string || self == .json }
}
