/// The process's standard error.
package enum StandardError {
  /// Writes a line with a single system call, so that lines from several threads or processes don't mix.
  package static func write(_ line: String) {
    // There is nowhere left to report that the log can't be written.
    _ = FileSystemCalls.write(ArraySlice("\(line)\n".utf8), to: STDERR_FILENO)
  }
}
