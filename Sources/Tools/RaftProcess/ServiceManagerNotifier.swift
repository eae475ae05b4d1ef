import RaftReplica
import RaftSystem

/// Notifies the service manager of the node's state. systemd names a socket in `NOTIFY_SOCKET`, and accepts
/// datagrams there, as `sd_notify(3)` describes. Without that variable, nothing is sent.
enum ServiceManagerNotifier {
  /// The environment variable that names the socket.
  static let variable = "NOTIFY_SOCKET"
  /// The field that moves the current timeout to 30 s from now, which is `TimeoutStopSec` of the Debian unit.
  static let timeoutExtension = (name: "EXTEND_TIMEOUT_USEC", value: "30000000")

  /// Sends one datagram without waiting. A service manager that doesn't listen must not hold up the node.
  static func tell(
    _ fields: [(name: String, value: String)], at path: String? = Environment.value(of: variable)
  ) {
    guard let path, var address = address(of: path) else { return }
    let descriptor = SystemSocket.make(family: AF_UNIX, kind: SystemSocket.datagram, isBlocking: false)
    guard descriptor >= 0 else { return }
    defer { close(descriptor) }
    let text = fields.map { "\($0.name)=\(line($0.value))\n" }.joined()
    // The length of the address determines the end of an abstract name, so a zero byte would belong to the
    // name.
    let length = MemoryLayout<sa_family_t>.size + path.utf8.count + (path.hasPrefix("@") ? 0 : 1)
    _ = withUnsafePointer(to: &address) { pointer in
      pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
        sendto(descriptor, text, text.utf8.count, 0, $0, socklen_t(length))
      }
    }
  }

  /// Returns the service's status text after an event; nil if it doesn't change. The text names the leader,
  /// or what the node is waiting for.
  static func status(after event: ReplicaEvent) -> String? {
    switch event {
    case .waiting, .foundersDiffer, .joining, .joinWaits, .joinRefused, .joined, .replaying, .leaderChanged,
      .removed, .leaveFailed, .tooOld, .storeFailed:
      event.description
    default: nil
    }
  }

  /// Returns the address of a socket from a path, or from an abstract name after `@`; nil if the text is
  /// neither, or too long.
  private static func address(of path: String) -> sockaddr_un? {
    var address = sockaddr_un()
    let bytes = Array(path.utf8)
    // One byte is reserved for the end of the path.
    guard ["/", "@"].contains(path.prefix(1)), bytes.count < MemoryLayout.size(ofValue: address.sun_path)
    else {
      return nil
    }
    address.sun_family = sa_family_t(AF_UNIX)
    withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: bytes) }
    if bytes.first == UInt8(ascii: "@") { address.sun_path.0 = 0 }
    return address
  }

  /// Escapes control characters. Some texts contain addresses from other nodes, which must not add fields.
  private static func line(_ text: String) -> String { LineLogHandler.printable(text) }
}
