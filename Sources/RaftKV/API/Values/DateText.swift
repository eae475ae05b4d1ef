/// Conversions between the seconds since 2001 that `Date` encodes and the timestamps of RFC 3339.
enum DateText {
  /// Returns the days from 2001 to the start of a year from 0 on.
  private static func start(of year: Int) -> Int {
    let leapDays: Int = (year + 3) / 4 - (year + 99) / 100
    return 365 * year + leapDays + (year + 399) / 400 - 730_851
  }

  private static func months(of year: Int) -> [Int] {
    [31, start(of: year + 1) - start(of: year) - 337, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31]
  }

  private static func padded(_ number: Int, _ width: Int = 2) -> String {
    String(repeating: "0", count: max(0, width - String(number).count)) + String(number)
  }

  /// Returns the time in UTC, with the 0, 3, 6 or 9 decimals that identify it; nil if its year doesn't have four digits.
  static func text(_ seconds: Double) -> String? {
    guard let whole = Int(exactly: seconds.rounded(.down)), whole >= 86_400 * start(of: 0),
      whole < 86_400 * start(of: 10_000)
    else { return nil }
    let time: Int = (whole % 86_400 + 86_400) % 86_400
    var day = (whole - time) / 86_400
    var (year, month) = ((day - start(of: 0)) / 366, 1)
    while start(of: year + 1) <= day { year += 1 }
    day -= start(of: year)
    for length in months(of: year) {
      guard day >= length else { break }
      (day, month) = (day - length, month + 1)
    }
    var fraction = ""
    for (width, scale) in [(3, 1e3), (6, 1e6), (9, 1e9)] where Double(whole) != seconds {
      let units: Double = min(((seconds - Double(whole)) * scale).rounded(), scale - 1)
      fraction = "." + padded(Int(units), width)
      if Double(whole) + units / scale == seconds { break }
    }
    let clock = "\(padded(time / 3_600)):\(padded(time / 60 % 60)):\(padded(time % 60))"
    return "\(padded(year, 4))-\(padded(month))-\(padded(day + 1))T\(clock)\(fraction)Z"
  }

  /// Parses a timestamp with `Z` or an offset; nil if it is invalid.
  static func seconds(_ text: String) -> Double? {
    var rest = Array(text.utf8)[...]
    func skip(_ marks: String) -> Bool {
      guard let first = rest.first, marks.utf8.contains(first) else { return false }
      rest.removeFirst()
      return true
    }
    func digits(_ count: Int) -> String {
      let found = rest.prefix(count).prefix { $0 &- 0x30 < 10 }
      rest.removeFirst(found.count)
      return String(decoding: found, as: UTF8.self)
    }
    func number(_ range: ClosedRange<Int>, width: Int = 2) -> Int? {
      let found = digits(width)
      return Int(found).flatMap { found.count == width && range.contains($0) ? $0 : nil }
    }
    guard let year = number(0...9_999, width: 4), skip("-"), let month = number(1...12), skip("-"),
      let day = number(1...months(of: year)[month - 1]), skip("Tt "), let hour = number(0...23), skip(":"),
      let minute = number(0...59), skip(":"), let second = number(0...60),
      let fraction = Double(skip(".") ? "." + digits(rest.count) : "0")
    else { return nil }
    var minutes = 60 * hour + minute
    if !skip("Zz") {
      let sign = rest.first == UInt8(ascii: "-") ? -1 : 1
      guard skip("+-"), let hours = number(0...23) else { return nil }
      _ = skip(":")
      guard let more = number(0...59) else { return nil }
      minutes -= sign * (60 * hours + more)
    }
    let days: Int = months(of: year).prefix(month - 1).reduce(start(of: year) + day - 1, +)
    let whole: Int = 86_400 * days + 60 * minutes + second
    return rest.isEmpty ? Double(whole) + fraction : nil
  }
}
