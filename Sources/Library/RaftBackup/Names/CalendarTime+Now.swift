import RaftSystem
import RaftText

extension CalendarTime {
  /// The current time by this machine's clock.
  static var now: CalendarTime { CalendarTime(seconds: time(nil)) }
}
