/// A time in UTC, with a resolution of one second, in the years 0 to 9999.
package struct CalendarTime: Hashable, Sendable {
  /// The seconds since 1970, which are negative before that year.
  let signedSeconds: Int

  /// The last second of the year 9999.
  package static let lastSecond: UInt64 = 253_402_300_799

  /// Creates the time that is closest to a number of seconds since 1970.
  package init(seconds: some BinaryInteger) {
    signedSeconds = max(86_400 * Self.start(of: 0), min(Int(clamping: seconds), Int(Self.lastSecond)))
  }

  /// The seconds since 1970; 0 before that year.
  package var seconds: UInt64 { UInt64(clamping: signedSeconds) }

  /// Returns the days from 1970 to the start of a year.
  private static func start(of year: Int) -> Int {
    let leapDays: Int = (year + 3) / 4 - (year + 99) / 100
    return 365 * year + leapDays + (year + 399) / 400 - 719_528
  }

  private static func months(of year: Int) -> [Int] {
    [31, start(of: year + 1) - start(of: year) - 337, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31]
  }

  // MARK: - Writing

  /// Returns the time, such as `2026-01-31T08:00:00Z`, with the given digits as its fraction of a second.
  package func text(decimals: String = "") -> String {
    let time: Int = (signedSeconds % 86_400 + 86_400) % 86_400
    var day = (signedSeconds - time) / 86_400
    var (year, month) = ((day - Self.start(of: 0)) / 366, 1)
    while Self.start(of: year + 1) <= day { year += 1 }
    day -= Self.start(of: year)
    for length in Self.months(of: year) {
      guard day >= length else { break }
      (day, month) = (day - length, month + 1)
    }
    let date = "\(String(year, digits: 4))-\(String(month, digits: 2))-\(String(day + 1, digits: 2))"
    let parts: [Int] = [time / 3_600, time / 60 % 60, time % 60]
    let clock = parts.map { String($0, digits: 2) }.joined(separator: ":")
    return "\(date)T\(clock)\(decimals.isEmpty ? "" : ".")\(decimals)Z"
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

  /// Parses a text of a form in which `#` stands for each of the 14 digits from the year to the second.
  init?(_ text: some StringProtocol, form: String) {
    let marks = text.utf8.map { $0 &- 0x30 < 10 ? UInt8(ascii: "#") : $0 }
    let digits: [Int] = text.utf8.filter { $0 &- 0x30 < 10 }.map { Int($0) - 0x30 }
    guard marks.elementsEqual(form.utf8), digits.count == 14 else { return nil }
    func number(_ range: Range<Int>) -> Int { digits[range].reduce(0) { 10 * $0 + $1 } }
    let (year, month, day) = (number(0..<4), number(4..<6), number(6..<8))
    let (hour, minute, second) = (number(8..<10), number(10..<12), number(12..<14))
    let months = Self.months(of: year)
    // A leap second has the number 60.
    guard (1...12).contains(month), (1...months[month - 1]).contains(day), hour < 24, minute < 60,
      second <= 60
    else { return nil }
    let days: Int = months.prefix(month - 1).reduce(Self.start(of: year) + day - 1, +)
    let minutes: Int = 60 * hour + minute
    signedSeconds = 86_400 * days + 60 * minutes + second
  }

  /// Parses a time from 1970 on, exactly as ``compact`` writes it.
  package init?(compact text: some StringProtocol) {
    self.init(text, form: "########T######Z")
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
