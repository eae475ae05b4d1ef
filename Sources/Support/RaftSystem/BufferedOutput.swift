// The C library declares `stdout` as a variable, although nothing assigns to it.
#if canImport(Darwin)
@preconcurrency import Darwin
#elseif canImport(Musl)
@preconcurrency import Musl
#else
@preconcurrency import Glibc
#endif

/// The C library's buffer for standard output, which `print` fills.
package enum BufferedOutput {
  /// Writes the buffer. Returns false if this or any earlier write has failed, with the reason in `errno`.
  package static func flush() -> Bool {
    guard fflush(stdout) == 0 else { return false }
    // An earlier failure has left only a flag.
    errno = EIO
    return ferror(stdout) == 0
  }
}
