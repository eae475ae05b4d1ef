import RaftCore

import struct RaftSystem.ByteArrayBuilder

/// The tables in which the machine stores its state. Each stored key starts with the Raft group (4 bytes, big-endian,
/// always 0) and the number of its table.
///
/// The page on the disk format lists these cases, which a test checks. A new table also needs a rule in
/// `SnapshotPairLoader`, or snapshots that contain it are rejected.
package enum StoredTable: UInt8, CaseIterable, Sendable {
  /// The keys of clients, as ``KeyLayout`` describes. Each value is a ``StoredValue``.
  case values = 1
  /// The expiry times. See ``ExpiryIndex``.
  case expiries = 2
  /// The number of keys in each namespace. See ``NamespaceKeyCounts``.
  case keyCounts = 3
  /// One record with the time of the log in milliseconds since 1970 (8 bytes, little-endian). After a correction, a
  /// second one has its offset.
  case time = 4
  /// Each ``User`` by name.
  case users = 5
  /// One record with the ``BackupState``.
  case backups = 6
  /// The texts of scripts by their SHA-1 digest in hexadecimal.
  case scripts = 7
  /// The members of collections. A key has the namespace as in ``values``, the number of the collection (8 bytes,
  /// big-endian), a ``StoredCollection/RecordKind``, and the part that is specific to that section.
  case members = 8
  /// The collections whose members must be removed, below feature level 11. See ``LegacyGarbageList``.
  case garbage = 9
  /// One record with the number of the newest collection (8 bytes, little-endian), and those of the ``LayoutMigrationCursor``.
  case latestCollection = 10
  /// The texts of libraries by name.
  case libraries = 11
  /// The functions by name. Each value is a byte, which is 1 if the function is read-only, and the name of its library.
  case functions = 12
  /// The settings of the cluster. See ``StoredSettings``.
  case settings = 13
  /// The traces of removed keys, for WATCH. See ``KeyTombstones``.
  case removals = 14
  /// The settings and the size of some namespaces. See ``NamespaceRecord``.
  case namespaces = 15
  /// The scripts, libraries and functions that belong to a namespace. See ``CodeScope``.
  case namespaceCode = 16
  /// What the deletions of each namespace have left behind. See ``GarbageQueues``.
  case garbageQueues = 17
  /// The former values of keys. See ``VersionLayout``.
  case versions = 18

  /// The length of the group and the table number in bytes.
  static var prefixBytes: Int { 5 }

  /// The prefixes by number, including the one after the last table, so that using one allocates no memory.
  private static let prefixes: [Bytes] = (0...UInt8(allCases.count + 1)).map { [0, 0, 0, 0, $0] }

  /// The start of all keys in the table. In a table with one record, it's the whole key.
  package var prefix: Bytes { Self.prefixes[Int(rawValue)] }

  /// Writes the ``prefix``.
  @inline(__always)
  func writePrefix(to key: inout ByteArrayBuilder) {
    key.append(bigEndian: 0 as UInt32)
    key.append(rawValue)
  }

  /// Lends a key of the table to `body`. `fill` writes the part after the prefix, which has at most `size` bytes.
  @inline(__always)
  func lendKey(upTo size: Int, _ fill: (inout ByteArrayBuilder) -> Void, to body: (BorrowedBytes) -> Void) {
    BorrowedBytes.lend(upTo: Self.prefixBytes + size) {
      writePrefix(to: &$0)
      fill(&$0)
    } to: {
      body($0)
    }
  }

  /// The first key after the table.
  var end: Bytes { Self.prefixes[Int(rawValue) + 1] }

  /// Creates the table of a stored key, or returns nil if it belongs to none.
  init?(of key: some ByteString) { self.init(rawValue: key.lend { Self.number(in: $0) }) }

  /// Returns the number of the table in a stored key, or 0 if the key doesn't start with the group.
  @inline(__always)
  static func number(in key: BorrowedBytes) -> UInt8 {
    key.count >= prefixBytes && key[0] | key[1] | key[2] | key[3] == 0 ? key[4] : 0
  }
}
