import RaftCore

// Time is part of the data. Otherwise, expired keys could reappear after a restart.

extension Keyspace {
  /// The time of the last applied command; 0 if there was none.
  var storedTime: UInt64 {
    guard let bytes = backend.get(KeyLayout.timeKey), bytes.count == 8 else { return 0 }
    return bytes.littleEndian(at: 0)
  }

  /// Saves the time as part of the data.
  mutating func storeTime() {
    var bytes: Bytes = []
    bytes.append(littleEndian: time)
    backend.put(bytes, for: KeyLayout.timeKey)
  }
}

extension KeyLayout {
  /// The key of the stored time. Table 4 has one record, which is 8 bytes, little-endian, in milliseconds
  /// since 1970.
  static let timeKey: Bytes = [0, 0, 0, 0, 4]
  /// The latest time that a snapshot may contain, so that adding to it doesn't overflow.
  static let latestTime: UInt64 = 1 << 62
}
