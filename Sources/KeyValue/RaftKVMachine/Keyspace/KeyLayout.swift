import RaftCore

import struct RaftSystem.ByteArrayBuilder

/// The layout of user data in the backend's single ordered key space.
///
/// A stored key consists of the Raft group (4 bytes, big-endian, always 0 so far), the table (1 byte, 1 for
/// user data), the namespace with each byte 0 escaped as `00 FF`, the end mark `00 01`, and the unmodified
/// key. The end mark cannot occur inside an escaped namespace, so each pair of namespace and key has its own
/// stored key. It also sorts below every escaped byte, so each namespace is one contiguous range, and
/// namespaces sort by their bytes.
package enum KeyLayout {
  /// The only Raft group so far.
  package static let group: UInt32 = 0

  /// Returns the stored key of `key` in `namespace`.
  package static func storedKey(namespace: Bytes, key: Bytes) -> Bytes {
    Bytes(upTo: startBytes(in: namespace) + key.count) { write(key, in: namespace, to: &$0) }
  }

  /// Lends the same key to `body`.
  @inline(__always)
  static func lend(_ key: some ByteString, in namespace: Bytes, to body: (BorrowedBytes) -> Void) {
    BorrowedBytes.lend(
      upTo: startBytesMax(in: namespace) + key.count, { write(key, in: namespace, to: &$0) }, to: body)
  }

  /// Writes the same key.
  @inline(__always)
  static func write(_ key: some ByteString, in namespace: Bytes, to stored: inout ByteArrayBuilder) {
    writeStart(in: .values, namespace, to: &stored)
    stored.append(string: key)
  }

  /// Returns the range that holds exactly the keys of `namespace`.
  package static func range(of namespace: Bytes) -> (lower: Bytes, upper: Bytes) {
    let lower = storedKey(namespace: namespace, key: [])
    var upper = lower
    upper[upper.count - 1] += 1
    return (lower, upper)
  }

  /// Returns the same range in any table with one range per namespace.
  static func range(of namespace: Bytes, in table: StoredTable) -> (lower: Bytes, upper: Bytes) {
    var (lower, upper) = range(of: namespace)
    (lower[StoredTable.prefixBytes - 1], upper[StoredTable.prefixBytes - 1]) = (
      table.rawValue, table.rawValue
    )
    return (lower, upper)
  }

  /// Returns the namespace and key of a stored key, or nil if it doesn't belong to user data.
  package static func split(_ stored: Bytes) -> (namespace: Bytes, key: Bytes)? {
    guard StoredTable(of: stored) == .values else { return nil }
    return splitNamespace(stored).map { ($0.namespace, Bytes($0.rest)) }
  }

  /// Returns the prefix that a stored key shares with the rest of its table, or of its section of a collection.
  package static func run(of stored: Bytes) -> Bytes {
    guard StoredTable(of: stored) == .members, let rest = splitNamespace(stored)?.rest else {
      return Bytes(stored.prefix(StoredTable.prefixBytes))
    }
    // The pages of a tree are looked up one by one.
    if rest.dropFirst(8).first == StoredCollection.RecordKind.pages.rawValue { return stored }
    return Bytes(stored.prefix(rest.startIndex + 9))
  }

  /// Splits a key of a table with one range per namespace into the namespace and the rest.
  static func splitNamespace(_ stored: Bytes) -> (namespace: Bytes, rest: ArraySlice<UInt8>)? {
    var namespace: Bytes = []
    var index = StoredTable.prefixBytes
    while index < stored.count {
      guard stored[index] == 0 else {
        namespace.append(stored[index])
        index += 1
        continue
      }
      guard index + 1 < stored.count else { return nil }
      switch stored[index + 1] {
      case 0x01: return (namespace, stored[(index + 2)...])
      case 0xFF: namespace.append(0)
      default: return nil
      }
      index += 2
    }
    return nil
  }

  /// Writes the start of a stored key in a table with one range per namespace.
  @inline(__always)
  static func writeStart(in table: StoredTable, _ namespace: Bytes, to key: inout ByteArrayBuilder) {
    if needsEscapes(namespace) {
      writeStart(in: table, escaped: escaped(namespace), to: &key)
    } else {
      writeStart(in: table, escaped: namespace, to: &key)
    }
  }

  @inline(__always)
  static func writeStart(in table: StoredTable, escaped namespace: Bytes, to key: inout ByteArrayBuilder) {
    table.writePrefix(to: &key)
    key.append(string: namespace)
    key.append(bigEndian: 1 as UInt16)
  }

  private static func needsEscapes(_ namespace: Bytes) -> Bool { namespace.lend { $0.elements.contains(0) } }

  @inline(never)
  private static func escaped(_ namespace: Bytes) -> Bytes {
    Bytes(upTo: 2 * namespace.count) {
      for byte in namespace {
        $0.append(byte)
        if byte == 0 { $0.append(0xFF) }
      }
    }
  }

  /// Returns the length of such a start in bytes.
  static func startBytes(in namespace: Bytes) -> Int {
    7 + (needsEscapes(namespace) ? escaped(namespace).count : namespace.count)
  }

  /// Returns a bound for that length, without reading the namespace.
  static func startBytesMax(in namespace: Bytes) -> Int { 7 + 2 * namespace.count }
}
