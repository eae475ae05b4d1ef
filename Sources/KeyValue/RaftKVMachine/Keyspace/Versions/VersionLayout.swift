import RaftCore

import struct RaftSystem.ByteArrayBuilder

/// The keys of ``StoredTable/versions``. Each has its namespace as in ``KeyLayout``, a ``Section``, and the part of that section.
/// The bare prefix of the table is the key of the ``ExpiryRevisions``.
enum VersionLayout {
  enum Section: UInt8 {
    /// The ``NamespaceVersionState``. It is the only record that doesn't count toward the size.
    case state = 0
    /// A client's key and a ``VersionList/Entry/slot`` (2 bytes, big-endian). The value is a ``VersionAuthor``, and for a string or
    /// a document its ``StoredValue``.
    case records = 1
    /// A client's key, with its ``VersionList``.
    case lists = 2
    /// The number of a flush (8 bytes, big-endian), with its ``FlushMark``.
    case flushes = 3
    /// The ``VersionList/queuedRevision`` of a list (8 bytes, big-endian) and its client's key, without a value.
    case queue = 4
  }

  /// Returns a stored key, or the start of several.
  static func key(
    _ section: Section, of namespace: Bytes, number: UInt64? = nil, _ rest: some ByteString = Bytes()
  ) -> Bytes {
    var key: Bytes = []
    lendKey(section, of: namespace, number: number, rest) { key = $0.array }
    return key
  }

  /// Lends the same key to `body`.
  @inline(__always)
  static func lendKey(
    _ section: Section, of namespace: Bytes, number: UInt64?, _ rest: some ByteString,
    to body: (BorrowedBytes) -> Void
  ) {
    BorrowedBytes.lend(upTo: KeyLayout.startBytesMax(in: namespace) + 9 + rest.count) {
      KeyLayout.writeStart(in: .versions, namespace, to: &$0)
      $0.append(section.rawValue)
      if let number { $0.append(bigEndian: number) }
      $0.append(string: rest)
    } to: {
      body($0)
    }
  }

  /// Lends the key of a version's record to `body`.
  @inline(__always)
  static func lendRecordKey(of namespace: Bytes, _ key: Bytes, slot: UInt16, to body: (BorrowedBytes) -> Void)
  {
    BorrowedBytes.lend(upTo: KeyLayout.startBytesMax(in: namespace) + 3 + key.count) {
      KeyLayout.writeStart(in: .versions, namespace, to: &$0)
      $0.append(Section.records.rawValue)
      $0.append(string: key)
      $0.append(bigEndian: slot)
    } to: {
      body($0)
    }
  }

  /// Returns the first key after a section.
  static func end(of section: Section, of namespace: Bytes) -> Bytes {
    var end = key(section, of: namespace)
    end[end.count - 1] += 1
    return end
  }

  private static func split(_ stored: Bytes) -> (section: Section, rest: ArraySlice<UInt8>)? {
    guard let rest = KeyLayout.splitNamespace(stored)?.rest, let section = rest.first.flatMap(Section.init)
    else { return nil }
    return (section, rest.dropFirst())
  }

  /// Whether a pair of the table counts toward the size of the data.
  static func isCounted(_ stored: Bytes) -> Bool { split(stored).map { $0.section != .state } ?? false }

  /// Whether a pair of a snapshot belongs to the table. Whether the pairs fit together isn't checked.
  static func isReadable(_ stored: Bytes, _ value: Bytes, isValue: (Bytes) -> Bool) -> Bool {
    guard let (section, rest) = split(stored) else {
      return stored == ExpiryRevisions.key && ExpiryRevisions.isReadable(value)
    }
    switch section {
    case .state: return rest.isEmpty && NamespaceVersionState(value) != nil
    case .lists: return VersionList.isReadable(value)
    case .flushes: return rest.count == 8 && FlushMark(value) != nil
    case .queue: return rest.count >= 8 && value.isEmpty
    case .records:
      guard rest.count >= 2, let author = VersionAuthor(value) else { return false }
      let record = Bytes(value[author.bytes...])
      return record.isEmpty || StoredValue.Header(record)?.isPaged == false && isValue(record)
    }
  }
}

/// A point in the log.
struct VersionMoment: Hashable, Sendable {
  var revision: UInt64
  /// The time of the log, in milliseconds.
  var time: UInt64
}

/// The command and the user that have made a version.
///
/// Layout: the lengths of the command (1 byte) and of the user (2 bytes, little-endian), and both names.
struct VersionAuthor: Hashable, Sendable {
  /// Empty for a value that is older than the versions of its namespace.
  let command: Bytes
  /// Empty if no user has made the change.
  let user: Bytes

  static var unknown: Self { Self(command: "", user: []) }
  static var expiry: Self { Self(command: "expired", user: []) }

  init(command: String, user: Bytes) {
    (self.command, self.user) = (
      Bytes(command.utf8.prefix(0xFF)), user.count <= 0xFFFF ? user : Bytes(user.prefix(0xFFFF))
    )
  }

  /// Reads the author at an offset.
  init?(_ bytes: Bytes, at offset: Int = 0) {
    guard bytes.count >= offset + 3 else { return nil }
    let middle = offset + 3 + Int(bytes[offset])
    let end = middle + Int(bytes[offset + 1]) + Int(bytes[offset + 2]) << 8
    guard end <= bytes.count else { return nil }
    (command, user) = (Bytes(bytes[offset + 3..<middle]), Bytes(bytes[middle..<end]))
  }

  var bytes: Int { 3 + command.count + user.count }

  func write(to record: inout ByteArrayBuilder) {
    record.append(UInt8(command.count))
    record.append(littleEndian: UInt16(user.count))
    record.append(string: command)
    record.append(string: user)
  }
}

/// The trace of a flush. It stands for the deletion of each key until that key's ``VersionList`` has one.
///
/// Layout: the revision and the time (8 bytes each, little-endian), ``hadExpiredKeys`` (1 byte), and the author.
struct FlushMark {
  let moment: VersionMoment
  /// Whether any key had expired, and was not removed yet.
  let hadExpiredKeys: Bool
  let author: VersionAuthor

  var encoded: Bytes {
    Bytes(upTo: 17 + author.bytes) {
      $0.append(littleEndian: moment.revision)
      $0.append(littleEndian: moment.time)
      $0.append(hadExpiredKeys ? 1 : 0)
      author.write(to: &$0)
    }
  }
}

extension FlushMark {
  init?(_ bytes: Bytes) {
    guard let author = VersionAuthor(bytes, at: 17) else { return nil }
    self.init(
      moment: VersionMoment(revision: bytes.littleEndian(at: 0), time: bytes.littleEndian(at: 8)),
      hadExpiredKeys: bytes[16] != 0, author: author)
  }
}
