import RaftCore
import RaftSystem

/// The tables in addition to user data. All keys start with the group and the number of the table.
///
/// - Table 2 has the expiry times. A key is the expiry (8 bytes, big-endian), followed by the stored key of
///   the user data without its group and table. The values are empty. The earliest expiry comes first.
/// - Table 3 has the number of keys in each namespace. A key is the unmodified namespace, and the value is a
///   number greater than 0 (8 bytes, little-endian).
extension KeyLayout {
  private static let expiryTable: UInt8 = 2
  private static let countTable: UInt8 = 3
  /// The length of the group and the table number in bytes.
  private static let tableLength = 5

  /// Returns the key in the expiry table for a stored key of user data.
  static func expiryKey(at expiry: UInt64, of stored: Bytes) -> Bytes {
    var key = table(expiryTable, capacity: stored.count + 8)
    key.append(bigEndian: expiry)
    key += stored[tableLength...]
    return key
  }

  /// Splits a key of the expiry table into the expiry and the stored key of user data.
  static func splitExpiryKey(_ key: Bytes) -> (expiry: UInt64, stored: Bytes)? {
    guard key.count >= tableLength + 8 else { return nil }
    return (key.bigEndian(at: tableLength), table(1, capacity: key.count) + key[(tableLength + 8)...])
  }

  /// Whether a key belongs to the expiry or count table, which are derived from user data.
  static func isDerived(_ key: Bytes) -> Bool {
    !key.lexicographicallyPrecedes(expiries.lower) && key.lexicographicallyPrecedes(counts.upper)
  }

  /// Returns the key for the number of keys in `namespace`.
  static func countKey(namespace: Bytes) -> Bytes {
    table(countTable, capacity: namespace.count) + namespace
  }

  /// Returns the namespace in a key of the count table.
  static func splitCountKey(_ key: Bytes) -> Bytes { Bytes(key.dropFirst(tableLength)) }

  /// The range of the expiry table.
  static var expiries: (lower: Bytes, upper: Bytes) { range(from: expiryTable, through: expiryTable) }

  /// The range of the count table.
  static var counts: (lower: Bytes, upper: Bytes) { range(from: countTable, through: countTable) }

  /// The range of user data and the tables derived from it.
  static var userTables: (lower: Bytes, upper: Bytes) { range(from: 1, through: countTable) }

  private static func range(from first: UInt8, through last: UInt8) -> (lower: Bytes, upper: Bytes) {
    (table(first, capacity: 0), table(last + 1, capacity: 0))
  }

  private static func table(_ number: UInt8, capacity: Int) -> Bytes {
    Bytes(upTo: tableLength + capacity) {
      $0.append(bigEndian: group)
      $0.append(number)
    }
  }
}
