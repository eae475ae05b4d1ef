import RaftText

/// Rewrites the dates of `date` and of common log formats into one form, such as `2026-1-31 14:03:00 +0100`.
struct DateNormalizer {
  private static let months = [
    "january", "february", "march", "april", "may", "june", "july", "august", "september", "october",
    "november", "december",
  ]
  private static let weekdays = [
    "monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday",
  ]

  /// The date in that form. What isn't recognized stays as it is.
  let text: String
  /// The zone that the text has named, such as `europe/berlin`.
  let zoneName: String?

  /// - Parameters:
  ///   - typed: The text in lower case.
  ///   - now: The milliseconds since 1970.
  init(_ typed: Substring, now: Int) {
    var words = typed.split { $0.isWhitespace || $0 == "[" || $0 == "]" }.filter { $0 != "at" }
    var zone: String?
    if words.count > 1, let last = words.last, last.first?.isLetter == true {
      if last.contains("/") { zone = String(last) }
      // Go writes the zone's name after the offset.
      let hasOffset = words[words.count - 2].first.map { $0 == "+" || $0 == "-" } == true
      if zone != nil || hasOffset && last.allSatisfy(\.isLetter) { words.removeLast() }
    }
    if words.count > 1, Self.position(of: words[0].prefix(while: \.isLetter), among: Self.weekdays) != nil,
      words[1].prefix(while: \.isNumber).count == 4
    {
      words.removeFirst()
    }
    if let first = words.first { words[0] = Self.withoutSlashes(first)[...] }
    let plain = words.joined(separator: " ")
    (text, zoneName) = (Self.numeric(plain, now: now) ?? plain, zone)
  }

  private static func position(of word: Substring, among names: [String]) -> Int? {
    word.count < 3 ? nil : names.firstIndex { $0.hasPrefix(word) }
  }

  /// Rewrites `2026/01/31`, and `31/jan/2026:13:03:00` of web servers.
  private static func withoutSlashes(_ word: Substring) -> String {
    let parts = word.split(separator: "/")
    guard parts.count == 3 else { return String(word) }
    if parts[0].count == 4 { return parts.joined(separator: "-") }
    guard position(of: parts[1], among: months) != nil else { return String(word) }
    return (parts[..<2] + parts[2].split(separator: ":", maxSplits: 1)).joined(separator: " ")
  }

  /// Rewrites a date with the name of a month, such as `sat jan 31 02:03:00 pm utc 2026`. The order of its words
  /// depends on the locale and the options of `date`.
  private static func numeric(_ text: String, now: Int) -> String? {
    var words = text.split { $0 == " " || $0 == "," }
    func take(_ value: (Substring) -> Int?) -> Int? {
      words.firstIndex { value($0) != nil }.flatMap { value(words.remove(at: $0)) }
    }
    func take(digits: ClosedRange<Int>) -> Int? {
      take { digits.contains($0.count) && $0.allSatisfy(\.isNumber) ? Int($0) : nil }
    }
    _ = take { position(of: $0, among: weekdays) }
    guard let place = take({ position(of: $0, among: months) }), let day = take(digits: 1...2) else {
      return nil
    }
    let year = take(digits: 4...4) ?? latestYear(month: place + 1, day: day, now: now)
    return "\(year)-\(place + 1)-\(day) \(words.joined(separator: " "))"
  }

  /// Returns the last year in which a day has begun. Syslog omits the year, and in eastern zones it is tomorrow already.
  private static func latestYear(month: Int, day: Int, now: Int) -> Int {
    let tomorrow = Int(CalendarTime(seconds: now / 1_000 + 86_400).compactDate) ?? 0
    return tomorrow / 10_000 - (100 * month + day > tomorrow % 10_000 ? 1 : 0)
  }
}
