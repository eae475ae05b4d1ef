import RaftProcess
import RaftSystem
import RaftText

/// Reads a moment as people type it.
enum TypedTime {
  static let examples =
    "14:03, 'yesterday 14:03:20', '2026-01-31 14:03 UTC', 2026-01-31T14:03:00+01:00 or '10m ago'"

  /// Returns milliseconds since 1970. Without a zone, a time is in that of this machine. Without a day, it is the last
  /// such time.
  static func milliseconds(_ text: String, of option: String, now: UInt64 = Timestamp.now.sinceEpoch)
    throws(UsageError) -> UInt64
  {
    guard let time = read(TypedText.word(text)[...], now: Int(now)), time >= 0 else {
      throw UsageError("\(option) is '\(text)'; write a time such as \(examples)")
    }
    return UInt64(time)
  }

  private static func read(_ text: Substring, now: Int) -> Int? {
    let age = text.dropLast(text.hasSuffix("ago") ? 3 : 0).trimmingBlanks
    if age.last?.isLetter == true, let age = try? Quantity.milliseconds(age, plain: nil) { return now - age }
    // Seconds or milliseconds since 1970, as `date +%s` and replies have them.
    if let number = Int(text) { return text.count == 10 ? number * 1_000 : text.count == 13 ? number : nil }
    var rest = text
    let daysBack = rest.skip("yesterday") ? 1 : rest.skip("today") ? 0 : nil
    let day = daysBack == nil && rest.dropFirst(4).first == "-" ? rest.numbers(between: "-") : nil
    _ = rest.skip("t")
    guard day?.count ?? 3 == 3, let clock = rest.isEmpty && (day != nil || daysBack != nil) ? 0 : clock(&rest)
    else { return nil }
    let offset = CalendarTime.offset(ofZone: rest)
    // No zone is 15 hours from UTC.
    guard offset.map({ abs($0) < 15 * 3_600 }) ?? rest.isEmpty else { return nil }
    if let day { return instant(day, clock, offset) }
    func time(daysBack: Int) -> Int? {
      var (seconds, date) = (now / 1_000 + (offset ?? 0), tm())
      if offset == nil { localtime_r(&seconds, &date) } else { gmtime_r(&seconds, &date) }
      date.tm_mday -= Int32(daysBack)
      _ = timegm(&date)
      return instant([Int(date.tm_year) + 1_900, Int(date.tm_mon) + 1, Int(date.tm_mday)], clock, offset)
    }
    return time(daysBack: daysBack ?? (time(daysBack: 0) ?? 0 > now ? 1 : 0))
  }

  /// Reads the milliseconds since midnight.
  private static func clock(_ rest: inout Substring) -> Int? {
    var parts = rest.numbers(between: ":")
    var fraction = 0
    if parts.count == 3, rest.skip(".") || rest.skip(",") {
      let digits = rest.prefix(while: \.isNumber)
      rest = rest.dropFirst(digits.count)
      fraction = Int("\(digits)000".prefix(3)) ?? 0
    }
    let half = rest.skip("pm") ? 12 : rest.skip("am") ? 0 : nil
    guard ((half == nil ? 2 : 1)...3).contains(parts.count),
      (half == nil ? 0...23 : 1...12).contains(parts[0]),
      parts.allSatisfy({ $0 < 60 })
    else { return nil }
    if let half { parts[0] = parts[0] % 12 + half }
    return (parts + [0, 0]).prefix(3).reduce(0) { $0 * 60 + $1 } * 1_000 + fraction
  }

  private static func instant(_ day: [Int], _ clock: Int, _ offset: Int?) -> Int? {
    var date = tm()
    (date.tm_year, date.tm_mon, date.tm_mday) = (Int32(day[0] - 1_900), Int32(day[1] - 1), Int32(day[2]))
    (date.tm_hour, date.tm_min, date.tm_isdst) = (Int32(clock / 3_600_000), Int32(clock / 60_000 % 60), -1)
    let seconds = offset == nil ? mktime(&date) : timegm(&date)
    // Both functions turn February 30 into a day of March.
    guard Int(date.tm_mon) + 1 == day[1], Int(date.tm_mday) == day[2] else { return nil }
    return (seconds - (offset ?? 0)) * 1_000 + clock % 60_000
  }
}

extension Substring {
  /// Removes spaces, and then a word if it comes next.
  fileprivate mutating func skip(_ word: String) -> Bool {
    self = drop { $0 == " " }
    guard hasPrefix(word) else { return false }
    self = dropFirst(word.count)
    return true
  }

  /// Removes and returns short numbers with a separator; none if one of them is invalid.
  fileprivate mutating func numbers(between separator: Character) -> [Int] {
    let text = prefix { $0.isNumber || $0 == separator }
    self = dropFirst(text.count)
    let numbers = text.split(separator: separator, omittingEmptySubsequences: false).map { UInt16($0) }
    return numbers.contains(nil) ? [] : numbers.map { Int($0 ?? 0) }
  }
}
