import RaftCore
import RaftStateMachine

// Time is part of the data. Otherwise, expired keys could reappear after a restart.
extension Keyspace {
  /// The latest time that a snapshot may contain, so that adding to it doesn't overflow.
  static var latestTime: UInt64 { 1 << 62 }

  /// The time of the last applied command; 0 if there was none.
  var storedTime: UInt64 { backend.number(at: StoredTable.time.prefix) }

  /// The key of the record with the ``timeOffset``, which exists once the time has been corrected.
  static var timeOffsetKey: Bytes { StoredTable.time.prefix + [1] }

  /// The time of day, in milliseconds since 1970.
  var date: UInt64 { timeOffset.date(of: currentTime) }

  mutating func loadTime() {
    time = storedTime
    timeOffset = backend.get(Self.timeOffsetKey).flatMap { try? LogToWallClockOffset(decoding: $0) } ?? .zero
  }

  mutating func correctTime(to offset: LogToWallClockOffset) {
    timeOffset = offset
    backend.put(offset.encoded(), for: Self.timeOffsetKey)
  }

  /// Saves the time as part of the data.
  mutating func storeTime() { backend.put(number: time, for: StoredTable.time.prefix) }
}

extension LogToWallClockOffset {
  /// Returns the stored expiry of a field that expires at a date.
  func fieldExpiry(at date: UInt64) -> UInt64 { min(logTime(of: date), Keyspace.fieldExpiryMax) }
}
