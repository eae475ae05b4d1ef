import RaftProcess
import RaftSystem

/// Shows the progress of a command on a terminal, in a line on standard error that it overwrites. It writes
/// nothing within the first second, and usually nothing if standard error isn't a terminal.
package final class ProgressLine {
  private let isSeen: Bool
  private let isLogged: Bool
  private var tellsAt: Int
  private var width = 0

  /// - Parameter isLogged: Whether to write a line every ten seconds if standard error isn't a terminal.
  package init(isLogged: Bool = false) {
    self.isLogged = isLogged
    isSeen = isatty(STDERR_FILENO) == 1
    tellsAt = SystemClock.milliseconds + 1_000
  }

  package func tell(_ text: String) {
    guard isSeen || isLogged, SystemClock.milliseconds >= tellsAt else { return }
    tellsAt = SystemClock.milliseconds + (isSeen ? 200 : 10_000)
    if isSeen { write(text) } else { put("raftnode: \(text)\n") }
  }

  /// Clears the line before other output.
  package func end() {
    guard width > 0 else { return }
    write("")
    put("\r")
    width = 0
  }

  /// Writes a message that stays.
  package func warn(_ text: String) {
    end()
    StandardError.write("raftnode: \(text)")
  }

  private func write(_ text: String) {
    put("\r" + text + String(repeating: " ", count: max(0, width - text.count)))
    width = text.count
  }

  private func put(_ text: String) { _ = RaftSystem.write(STDERR_FILENO, text, text.utf8.count) }
}
