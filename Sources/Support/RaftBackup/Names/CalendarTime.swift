import RaftSystem

/// A time in UTC, with a resolution of one second, as used in names and signatures.
package struct CalendarTime: Hashable, Sendable {
  /// Seconds since 1970.
  package let seconds: UInt64

  /// The last second of the year 9999.
  static let lastSecond: UInt64 = 253_402_300_799

  package init(seconds: UInt64) { self.seconds = min(seconds, Self.lastSecond) }

  /// The current time by this machine's clock.
  static var now: CalendarTime { CalendarTime(seconds: UInt64(max(time(nil), 0))) }

  /// Parses a time such as `20260131T080000Z`.
  init?(compact text: some StringProtocol) {
    let bytes = [UInt8](text.utf8)
    guard bytes.count == 16, bytes[8] == UInt8(ascii: "T"), bytes[15] == UInt8(ascii: "Z") else { return nil }
    func number(_ range: Range<Int>) -> Int? {
      var value = 0
      for byte in bytes[range] {
        guard (0x30...0x39).contains(byte) else { return nil }
        value = value * 10 + Int(byte - 0x30)
      }
      return value
    }
    guard let year = number(0..<4), let month = number(4..<6), let day = number(6..<8), year >= 1970,
      (1...12).contains(month), (1...31).contains(day), let hour = number(9..<11), hour < 24,
      let minute = number(11..<13), minute < 60, let second = number(13..<15), second < 60
    else { return nil }
    var date = tm()
    (date.tm_year, date.tm_mon, date.tm_mday) = (Int32(year - 1_900), Int32(month - 1), Int32(day))
    (date.tm_hour, date.tm_min, date.tm_sec) = (Int32(hour), Int32(minute), Int32(second))
    seconds = UInt64(max(timegm(&date), 0))
    // This rejects dates such as February 30.
    guard compact == text else { return nil }
  }

  private var date: tm {
    var (time, date) = (Int(seconds), tm())
    gmtime_r(&time, &date)
    return date
  }

  /// The date, such as `20260131`.
  var compactDate: String {
    let date = date
    return Self.padded(date.tm_year + 1_900, 4) + Self.padded(date.tm_mon + 1, 2)
      + Self.padded(date.tm_mday, 2)
  }

  /// The time, such as `20260131T080000Z`.
  var compact: String {
    let date = date
    return compactDate + "T" + Self.padded(date.tm_hour, 2) + Self.padded(date.tm_min, 2)
      + Self.padded(date.tm_sec, 2) + "Z"
  }

  /// The time, such as `2026-01-31T08:00:00Z`.
  var text: String {
    let date = date
    let parts = [date.tm_mon + 1, date.tm_mday, date.tm_hour, date.tm_min, date.tm_sec].map {
      Self.padded($0, 2)
    }
    return "\(date.tm_year + 1_900)-\(parts[0])-\(parts[1])T\(parts[2...].joined(separator: ":"))Z"
  }

  /// Returns a time of the log, such as `2026-01-31T08:00:00.042Z`.
  package static func text(milliseconds: UInt64) -> String {
    "\(CalendarTime(seconds: milliseconds / 1_000).text.dropLast()).\(padded(Int32(milliseconds % 1_000), 3))Z"
  }

  private static func padded(_ number: Int32, _ width: Int) -> String {
    let digits = String(number)
    return String(repeating: "0", count: max(0, width - digits.count)) + digits
  }
}
