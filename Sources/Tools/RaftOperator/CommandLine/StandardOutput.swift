import ArgumentParser
import RaftCore
import RaftProcess
import RaftSystem

/// The process's standard output.
enum StandardOutput {
  /// Throws unless the output may get binary data.
  static func checkIsRedirected() throws(UsageError) {
    guard isatty(STDOUT_FILENO) != 1 else {
      throw UsageError("standard output is a terminal; redirect it, or name a file")
    }
  }

  /// Writes all bytes, or ends the command. Unlike `print`, it doesn't let a full disk pass for success.
  static func write(_ bytes: Bytes) throws {
    guard FileSystemCalls.write(bytes[...], to: STDOUT_FILENO) else { throw failure() }
  }

  /// Sends what `print` has buffered, and ends the command if any of its output was lost.
  static func finish() throws {
    guard BufferedOutput.flush() else { throw failure() }
  }

  private static func failure() -> ExitCode {
    StandardError.write("raftnode: the output cannot be written: \(systemReason())")
    return ExitCode(ExitStatus.storeFailed.rawValue)
  }
}
