import Logging
import RaftSystem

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
    StandardError.write(Self.line(now, event.level, event.message.description))
  }

  /// `2026-01-31T23:59:59.042Z warning lost 127.0.0.1:5002`
  static func line(_ now: timespec, _ level: Logger.Level, _ message: String) -> String {
    "\(Timestamp(now).text) \(level.rawValue) \(printable(message))"
  }

  /// Escapes control characters. A message may contain text from the network, which must not forge lines or
  /// control the terminal.
  static func printable(_ message: String) -> String {
    var text = ""
    for scalar in message.unicodeScalars {
      if scalar.properties.generalCategory == .control {
        text += scalar.escaped(asASCII: true)
      } else {
        text.unicodeScalars.append(scalar)
      }
    }
    return text
  }
}

/// The process's standard error.
package enum StandardError {
  /// Writes a line with a single system call, so that lines from several threads or processes don't mix.
  package static func write(_ line: String) {
    var bytes = Array("\(line)\n".utf8)[...]
    while !bytes.isEmpty {
      let count = bytes.withUnsafeBytes { RaftSystem.write(STDERR_FILENO, $0.baseAddress, $0.count) }
      if count < 0, errno == EINTR { continue }
      // There is nowhere left to report that the log can't be written.
      guard count > 0 else { return }
      bytes = bytes.dropFirst(count)
    }
  }
}
