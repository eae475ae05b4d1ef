#if canImport(FoundationEssentials)
internal import FoundationEssentials
#else
internal import Foundation
#endif

/// A time in UTC, with a resolution of one second, in the years 0 to 9999.
package struct CalendarTime: Hashable, Sendable {
  /// The seconds since 1970, which are negative before that year.
  let signedSeconds: Int

  private static let firstSecond = -62_167_219_200
  /// The last second of the year 9999.
  package static let lastSecond: UInt64 = 253_402_300_799

  /// Creates the time that is closest to a number of seconds since 1970.
  package init(seconds: some BinaryInteger) {
    signedSeconds = max(Self.firstSecond, min(Int(clamping: seconds), Int(Self.lastSecond)))
  }

  /// The seconds since 1970; 0 before that year.
  package var seconds: UInt64 { UInt64(clamping: signedSeconds) }

  private static let style = Date.ISO8601FormatStyle()

  /// Foundation has the Julian calendar before 1582, and ISO 8601 doesn't. The Gregorian one repeats after 400 years, so
  /// Foundation gets each time this much later.
  private static let shift = (years: 2_000, seconds: 5 * 146_097 * 86_400)

  // MARK: - Writing

  /// Returns the time, such as `2026-01-31T08:00:00Z`, with the given digits as its fraction of a second.
  package func text(decimals: String = "") -> String {
    let later = Self.style.format(Date(timeIntervalSince1970: Double(signedSeconds + Self.shift.seconds)))
    let year = later.prefix { $0 != "-" }
    let rest = later[year.endIndex...].dropLast()
    return
      "\(String((Int(year) ?? 0) - Self.shift.years, digits: 4))\(rest)\(decimals.isEmpty ? "" : ".")\(decimals)Z"
  }

  /// Returns a time of the log, such as `2026-01-31T08:00:00.042Z`.
  package static func text(milliseconds: UInt64) -> String {
    CalendarTime(seconds: milliseconds / 1_000).text(decimals: String(milliseconds % 1_000, digits: 3))
  }

  /// The time as in names and signatures, such as `20260131T080000Z`.
  package var compact: String { text().filter { $0 != "-" && $0 != ":" } }

  /// The date, such as `20260131`.
  package var compactDate: String { String(compact.prefix(8)) }

  // MARK: - Reading

  /// Parses a date and a time without a zone, such as `2026-01-31T08:00:00`.
  init?(utc text: some StringProtocol) {
    let isLeapSecond = text.hasSuffix(":60")
    let whole = (isLeapSecond ? text.dropLast(2) + "59" : String(text)) + "Z"
    guard whole.utf8.count == 20, let year = Int(whole.prefix(4)),
      let later = try? Self.style.parse("\(year + Self.shift.years)\(whole.dropFirst(4))")
    else { return nil }
    let time = CalendarTime(seconds: Int(later.timeIntervalSince1970) - Self.shift.seconds)
    // The parser takes February 30 for a day in March.
    guard time.text() == whole else { return nil }
    self.init(seconds: time.signedSeconds + (isLeapSecond ? 1 : 0))
  }

  /// Parses a time from 1970 on, exactly as ``compact`` writes it.
  package init?(compact text: some StringProtocol) {
    var spelled = Array(text.dropLast())
    guard spelled.count == 15 else { return nil }
    for (position, mark) in zip([13, 11, 6, 4], "::--") { spelled.insert(mark, at: position) }
    self.init(utc: String(spelled))
    guard signedSeconds >= 0, compact == text else { return nil }
  }

  /// Parses a time that a service reports, such as `2026-01-31T09:00:00.5+01:00`. Without an offset, it is in UTC.
  package init?(spelled text: String) {
    let plain = text.prefix(19).filter { $0 != "-" && $0 != ":" }.map { $0 == " " ? "T" : $0 }
    guard let local = CalendarTime(compact: String(plain) + "Z") else { return nil }
    let zone = text.dropFirst(19).drop { $0 != "+" && $0 != "-" }.prefix(6)
    let offset = Self.offset(ofZone: zone.prefix { $0.isNumber || "+-:".contains($0) })
    self.init(seconds: local.signedSeconds - (offset ?? 0))
  }

  /// Returns the seconds east of UTC for a zone such as `Z`, `+01:00`, `-0530` or `UTC+2`; nil for any other text.
  package static func offset(ofZone text: Substring) -> Int? {
    var rest = text.lowercased().drop { $0 == " " }
    if let name = ["z", "utc", "gmt"].first(where: { rest.hasPrefix($0) }) {
      rest = rest.dropFirst(name.count).drop { $0 == " " }
      if rest.isEmpty { return 0 }
    }
    guard let sign = rest.popFirst(), sign == "+" || sign == "-",
      rest.allSatisfy({ $0.isNumber || $0 == ":" })
    else { return nil }
    var parts = rest.split(separator: ":", omittingEmptySubsequences: false)
    if parts.count == 1 { parts = rest.count == 4 ? [rest.prefix(2), rest.suffix(2)] : [rest, "0"] }
    guard parts.count == 2, let hours = Int(parts[0]), hours < 24, let minutes = Int(parts[1]), minutes < 60
    else { return nil }
    return (sign == "-" ? -60 : 60) * (60 * hours + minutes)
  }
}
