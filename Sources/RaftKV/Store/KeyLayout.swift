import RaftCore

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
  /// The table of user data.
  static let userTable: UInt8 = 1

  /// Returns the stored key of `key` in `namespace`.
  package static func storedKey(namespace: Bytes, key: Bytes) -> Bytes {
    var stored = prefix(namespace: namespace, table: userTable, capacity: key.count)
    stored += key
    return stored
  }

  /// Returns the range that holds exactly the keys of `namespace`.
  package static func range(of namespace: Bytes) -> (lower: Bytes, upper: Bytes) {
    let lower = prefix(namespace: namespace, table: userTable, capacity: 0)
    var upper = lower
    upper[upper.count - 1] += 1
    return (lower, upper)
  }

  /// Whether a stored key belongs to user data.
  static func isUserData(_ stored: Bytes) -> Bool { stored.count > 4 && stored[4] == userTable }

  /// Returns the namespace and key of a stored key, or nil if it doesn't belong to user data.
  package static func split(_ stored: Bytes) -> (namespace: Bytes, key: Bytes)? {
    guard stored.starts(with: [0, 0, 0, 0, userTable]) else { return nil }
    return splitNamespace(stored).map { ($0.namespace, Bytes($0.rest)) }
  }

  /// Splits a key of a table with one range per namespace into the namespace and the rest.
  static func splitNamespace(_ stored: Bytes) -> (namespace: Bytes, rest: ArraySlice<UInt8>)? {
    var namespace: Bytes = []
    var index = 5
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

  /// Returns the prefix of a namespace's stored keys in a table with one range per namespace.
  static func prefix(namespace: Bytes, table: UInt8, capacity: Int) -> Bytes {
    var prefix: Bytes = []
    prefix.reserveCapacity(namespace.count + capacity + 8)
    for shift in stride(from: 24 as UInt32, through: 0, by: -8) {
      prefix.append(UInt8(truncatingIfNeeded: group >> shift))
    }
    prefix.append(table)
    for byte in namespace {
      prefix.append(byte)
      if byte == 0 { prefix.append(0xFF) }
    }
    prefix.append(0x00)
    prefix.append(0x01)
    return prefix
  }
}
