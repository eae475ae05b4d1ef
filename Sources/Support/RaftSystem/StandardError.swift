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
