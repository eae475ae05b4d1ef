import Foundation

/// A failed system call.
package struct SocketFailure: Error, Hashable, CustomStringConvertible {
  package let operation: String
  package let errorNumber: Int32

  package init(_ operation: String, _ errorNumber: Int32 = errno) {
    self.operation = operation
    self.errorNumber = errorNumber
  }

  /// Whether the call timed out.
  package var isTimeout: Bool { errorNumber == EAGAIN || errorNumber == EINPROGRESS }

  package var description: String { "\(operation): \(String(cString: strerror(errorNumber)))" }
}

/// Opens a TCP socket that may share its port with a ``ReservedPort``.
package func listenerSocket() throws(SocketFailure) -> Int32 {
  let descriptor = socket(AF_INET, streamSocketType, 0)
  guard descriptor >= 0 else { throw SocketFailure("socket") }
  var isOn: Int32 = 1
  setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &isOn, socklen_t(MemoryLayout<Int32>.size))
  return descriptor
}

#if canImport(Glibc)
/// A child process of another test would keep an inherited connection open.
package let streamSocketType = Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue)
package let datagramSocketType = Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue)
#else
package let streamSocketType = SOCK_STREAM
package let datagramSocketType = SOCK_DGRAM
#endif

extension sockaddr_in {
  /// The address of a port of 127.0.0.1.
  package init(localPort: UInt16) {
    self.init()
    sin_family = sa_family_t(AF_INET)
    sin_port = localPort.bigEndian
    sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
  }

  package func withPointer<Result>(_ body: (UnsafePointer<sockaddr>, socklen_t) -> Result) -> Result {
    withUnsafePointer(to: self) { pointer in
      pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
        body($0, socklen_t(MemoryLayout<sockaddr_in>.size))
      }
    }
  }
}
