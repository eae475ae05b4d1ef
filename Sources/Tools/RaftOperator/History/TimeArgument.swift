import RaftProcess
import RaftSystem
import RaftText

/// A moment as people type it. Without a zone, a time is in that of this machine. Without a day, it is the last such time.
package struct TimeArgument {
  static let examples =
    "14:03, 'yesterday 14:03:20', '2026-01-31 14:03 UTC', 2026-01-31T14:03:00+01:00, '10m ago' or now"

  /// The hours east of UTC of the zones that `date` may print on other machines. Names such as CST and IST have several
  /// common meanings.
  private static let zones = [
    "wet": 0, "west": 1, "cet": 1, "cest": 2, "eet": 2, "eest": 3, "msk": 3, "hkt": 8, "jst": 9, "kst": 9,
    "aest": 10,
    "aedt": 11, "nzst": 12, "nzdt": 13, "edt": -4, "est": -5, "mdt": -6, "mst": -7, "pdt": -7, "pst": -8,
  ]

  /// The milliseconds since 1970.
  package private(set) var milliseconds: UInt64 = 0
  /// The name of this machine's zone, if the text has none and that makes a difference.
  private(set) var assumedZone: String?
  /// The text in lower case, if it is the name of a backup, or the start of one.
  package private(set) var backupName: String?
  /// Whether the text counts back from now, so that no clock has shown it.
  private(set) var isAge = false

  package init(_ text: String, of option: String, now: UInt64 = Timestamp.now.sinceEpoch) throws(UsageError) {
    do throws(UsageError) {
      guard let time = try read(ArgumentParsing.word(text)[...], now: Int(now)), time >= 0 else {
        throw UsageError("write a time such as \(Self.examples)")
      }
      milliseconds = UInt64(time)
    } catch {
      throw UsageError("\(option) is '\(text)'; \(error)")
    }
  }

  private mutating func read(_ text: Substring, now: Int) throws(UsageError) -> Int? {
    if let name = text.split(separator: "/").last,
      let time = CalendarTime(compact: name.prefix { $0 != "-" }.uppercased())
    {
      backupName = String(name)
      return Int(time.seconds) * 1_000
    }
    let age = text == "now" ? "0s" : text.dropLast(text.hasSuffix("ago") ? 3 : 0).trimmingBlanks
    if age.last?.isLetter == true, let age = try? QuantityParser.milliseconds(age, plain: nil) {
      isAge = true
      return now - age
    }
    if let time = Self.unixTime(text.drop { $0 == "@" }) { return time }
    let date = DateNormalizer(text, now: now)
    guard date.text.prefix(3).drop(while: \.isNumber).first != "/" else {
      throw UsageError("the order of day and month is ambiguous, so write the date as 2026-01-31")
    }
    guard let name = date.zoneName else { return try readDate(date.text[...], now: now) }
    let zone = try NamedTimeZone(name)
    defer { assumedZone = nil }
    return try zone.asLocalZone { () throws(UsageError) in try readDate(date.text[...], now: now) }
  }

  /// Reads seconds since 1970, with or without a fraction, or milliseconds.
  private static func unixTime(_ text: Substring) -> Int? {
    let parts = text.split(separator: ".", maxSplits: 1, omittingEmptySubsequences: false)
    guard parts.allSatisfy({ !$0.isEmpty && $0.allSatisfy(\.isNumber) }), let number = Int(parts[0]) else {
      return nil
    }
    if parts.count == 1, parts[0].count == 13 { return number }
    guard parts[0].count == 10, let fraction = Int("\(parts.dropFirst().joined())000".prefix(3)) else {
      return nil
    }
    return number * 1_000 + fraction
  }

  private mutating func readDate(_ text: Substring, now: Int) throws(UsageError) -> Int? {
    var rest = text
    let daysBack = rest.skip("yesterday") ? 1 : rest.skip("today") ? 0 : nil
    let day = daysBack == nil && rest.dropFirst(4).first == "-" ? rest.numbers(between: "-") : nil
    _ = rest.skip("t")
    guard day?.count ?? 3 == 3,
      let clock = rest.isEmpty && (day != nil || daysBack != nil) ? 0 : Self.clock(&rest)
    else { return nil }
    let (offset, zone) = (CalendarTime.offset(ofZone: rest), rest.trimmingBlanks)
    // No zone is 15 hours from UTC.
    guard offset.map({ abs($0) < 15 * 3_600 }) ?? (zone.count <= 5 && zone.allSatisfy(\.isLetter)) else {
      return nil
    }
    let (dayLength, east) = (86_400_000, offset.map { $0 * 1_000 } ?? Self.localZone(at: now).east)
    let recent: Int = (now + east) / dayLength - (daysBack ?? 0)
    let midnight: Int? = if let day { Self.midnight(of: day) } else { recent * dayLength }
    guard var shown = midnight.map({ $0 + clock }) else { return nil }
    let earliest = (offset == nil ? Self.instants(showing: shown).first : nil) ?? shown - east
    if day == nil, daysBack == nil, earliest > now { shown -= dayLength }
    guard offset == nil else { return shown - east }
    return try instant(showing: shown, in: zone, hasDate: day != nil)
  }

  /// Returns the one instant at which clocks show a time, in a zone with a name, or else in that of this machine.
  private mutating func instant(showing shown: Int, in zone: String, hasDate: Bool) throws(UsageError) -> Int
  {
    let instants = Self.instants(showing: shown).filter {
      zone.isEmpty || Self.localZone(at: $0).name.lowercased() == zone
    }
    guard let first = instants.first else {
      if hasDate, let hours = Self.zones[zone] { return shown - hours * 3_600_000 }
      throw UsageError(
        zone.isEmpty
          ? "the zone's clocks have skipped that time; add UTC, or an offset such as +01:00"
          : "the zone \(zone.uppercased()) is ambiguous or unknown here; write UTC, or an offset such as +01:00"
      )
    }
    guard instants.count == 1 else {
      let choices = instants.map { CalendarTime.text(milliseconds: UInt64(clamping: $0)) }.joined(
        separator: " or ")
      throw UsageError("that time is ambiguous, because the clocks went back; write \(choices)")
    }
    if zone.isEmpty, first != shown { assumedZone = Self.localZone(at: first).name }
    return first
  }

  /// Returns the instants at which this machine's clock shows a time. Where summer time ends, there are two.
  private static func instants(showing shown: Int) -> [Int] {
    Set([-86_400_000, 86_400_000].map { shown - localZone(at: shown + $0).east })
      .filter { $0 + localZone(at: $0).east == shown }.sorted()
  }

  /// Returns this machine's zone at an instant, with its milliseconds east of UTC.
  private static func localZone(at instant: Int) -> (name: String, east: Int) {
    var (seconds, date) = (instant / 1_000, tm())
    localtime_r(&seconds, &date)
    return (date.tm_zone.map { String(cString: $0) } ?? "", date.tm_gmtoff * 1_000)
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

  /// Returns the start of a day in UTC.
  private static func midnight(of day: [Int]) -> Int? {
    var date = tm()
    (date.tm_year, date.tm_mon, date.tm_mday) = (Int32(day[0] - 1_900), Int32(day[1] - 1), Int32(day[2]))
    let seconds = timegm(&date)
    // That function turns February 30 into a day of March.
    return Int(date.tm_mon) + 1 == day[1] && Int(date.tm_mday) == day[2] ? seconds * 1_000 : nil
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
