import Foundation
import Synchronization

/// A port of 127.0.0.1 that no other test gets during this object's lifetime.
///
/// The port is reserved by a socket that is bound but never listens. With `SO_REUSEADDR`, a node can still
/// listen on it, even after a restart. The system doesn't assign the port to a test that asks for any free
/// port, or to an outgoing connection. If a test merely looked for a free port, another process could take it
/// in the meantime.
package final class ReservedPort: Sendable {
  package let number: UInt16
  private let descriptor: Int32

  /// `127.0.0.1:` followed by the port number.
  package var address: String { "127.0.0.1:\(number)" }

  package init() throws(SocketFailure) {
    let descriptor = try listenerSocket()
    var address = sockaddr_in(localPort: 0)
    guard address.withPointer({ bind(descriptor, $0, $1) }) == 0 else {
      let failure = SocketFailure("bind")
      close(descriptor)
      throw failure
    }
    var length = socklen_t(MemoryLayout<sockaddr_in>.size)
    _ = withUnsafeMutablePointer(to: &address) { pointer in
      pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { getsockname(descriptor, $0, &length) }
    }
    #if os(Linux)
    self.descriptor = descriptor
    #else
    // Other systems let nobody listen beside a bound socket.
    close(descriptor)
    self.descriptor = -1
    #endif
    number = UInt16(bigEndian: address.sin_port)
  }

  deinit { close(descriptor) }

  private static let kept = Mutex<[ReservedPort]>([])

  /// Reserves a port until the process ends.
  package static func lasting() throws -> ReservedPort {
    let port = try ReservedPort()
    kept.withLock { $0.append(port) }
    return port
  }
}

/// Returns an address that stays reserved until the process ends.
package func reservedAddress() throws -> String { try ReservedPort.lasting().address }

package func reservedAddresses(_ count: Int) throws -> [String] {
  try (0..<count).map { _ in try reservedAddress() }
}
