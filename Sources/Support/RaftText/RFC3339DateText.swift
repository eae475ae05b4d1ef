/// Conversions between the seconds since 2001 that `Date` encodes and the timestamps of RFC 3339.
package enum RFC3339DateText {
  /// The seconds from 1970 to 2001.
  private static let origin = 978_307_200

  /// Returns the time in UTC, with the 0, 3, 6 or 9 decimals that identify it; nil if its year doesn't have four digits.
  package static func text(_ seconds: Double) -> String? {
    let whole = seconds.rounded(.down)
    guard let since1970 = Int(exactly: whole + Double(origin)) else { return nil }
    let time = CalendarTime(seconds: since1970)
    guard time.signedSeconds == since1970 else { return nil }
    var decimals = ""
    for (width, scale) in [(3, 1e3), (6, 1e6), (9, 1e9)] where whole != seconds {
      let units: Double = min(((seconds - whole) * scale).rounded(), scale - 1)
      decimals = String(Int(units), digits: width)
      if whole + units / scale == seconds { break }
    }
    return time.text(decimals: decimals)
  }

  /// Returns the milliseconds since 1970 of a timestamp with a zone; nil if it is invalid, or earlier.
  package static func milliseconds(_ text: String) -> UInt64? {
    seconds(text).flatMap { UInt64(exactly: (($0 + Double(origin)) * 1_000).rounded()) }
  }

  /// Parses a timestamp with a zone; nil if it is invalid.
  package static func seconds(_ text: String) -> Double? {
    let start = String(text.prefix(19).map { $0 == " " || $0 == "t" ? "T" : $0 })
    let rest = text.dropFirst(19)
    let decimals = rest.first == "." ? rest.prefix { $0 == "." || $0.isNumber } : ""
    guard let time = CalendarTime(utc: start),
      let fraction = decimals.isEmpty ? 0 : Double(decimals),
      let offset = CalendarTime.offset(ofZone: rest.dropFirst(decimals.count))
    else { return nil }
    return Double(time.signedSeconds - offset - origin) + fraction
  }
}
