import Logging
import RaftSystem
import RaftText
import Synchronization

/// Writes each message as one line to standard error: time in UTC with milliseconds, level, message.
///
/// Elections take milliseconds, so coarser times couldn't be compared between nodes.
package struct LineLogHandler: LogHandler {
  package var logLevel: Logger.Level
  package var metadata: Logger.Metadata = [:]
  package var metadataProvider: Logger.MetadataProvider?

  package init(level: Logger.Level) { logLevel = level }

  package subscript(metadataKey key: String) -> Logger.Metadata.Value? {
    get { metadata[key] }
    set { metadata[key] = newValue }
  }

  package func log(event: LogEvent) {
    var now = timespec()
    clock_gettime(CLOCK_REALTIME, &now)
    Self.dropped.withLock { dropped in
      // If the reader of the log stalls, lines are dropped. Otherwise, the node couldn't even be stopped.
      var output = pollfd(fd: STDERR_FILENO, events: Int16(POLLOUT), revents: 0)
      guard poll(&output, 1, dropped == 0 ? 100 : 0) != 0 else {
        dropped += 1
        return
      }
      let gap =
        dropped == 0
        ? ""
        : Self.line(
          now, .warning, "\(dropped) log lines were dropped, because standard error was not read fast enough")
          + "\n"
      dropped = 0
      StandardError.write(gap + Self.line(now, event.level, event.message.description))
    }
  }

  /// The number of lines that were dropped since the last one that was written.
  private static let dropped = Mutex(0)

  /// `2026-01-31T23:59:59.042Z warning lost 127.0.0.1:5002`
  static func line(_ now: timespec, _ level: Logger.Level, _ message: String) -> String {
    "\(Timestamp(now).text) \(level.rawValue) \(printable(message))"
  }

  /// Escapes control characters. A message may contain text from the network, which must not forge lines or
  /// control the terminal.
  static func printable(_ message: String) -> String {
    message.escapingControls { $0.escaped(asASCII: true) }
  }
}
