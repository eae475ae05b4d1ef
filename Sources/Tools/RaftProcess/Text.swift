import RaftSystem
import RaftText

extension String {
  /// Returns the text, padded with spaces to the given width. Longer text stays as it is.
  package func padded(to width: Int) -> String { self + String(repeating: " ", count: max(0, width - count)) }
}

extension Substring {
  /// The text without leading and trailing spaces and tabs.
  package var trimmingBlanks: String {
    func isBlank(_ character: Character) -> Bool { character == " " || character == "\t" }
    let end = lastIndex { !isBlank($0) }.map { index(after: $0) } ?? startIndex
    return String(self[..<end].drop(while: isBlank))
  }
}

/// A time in UTC, in the format of logs and commands.
package struct Timestamp {
  /// The seconds since the beginning of 1970.
  var seconds: Int
  /// The milliseconds within the second; nil if the time has none.
  var milliseconds: Int?

  package static var now: Timestamp {
    var time = timespec()
    clock_gettime(CLOCK_REALTIME, &time)
    return Timestamp(time)
  }

  package init(seconds: Int) { self.seconds = seconds }

  init(_ time: timespec) { (seconds, milliseconds) = (time.tv_sec, time.tv_nsec / 1_000_000) }

  /// The milliseconds since the beginning of 1970.
  package var sinceEpoch: UInt64 { UInt64(max(0, seconds)) * 1_000 + UInt64(milliseconds ?? 0) }

  /// `2026-01-31T23:59:59Z`, or `2026-01-31T23:59:59.042Z`.
  package var text: String {
    CalendarTime(seconds: seconds).text(decimals: milliseconds.map { String($0, digits: 3) } ?? "")
  }
}
