import RaftSystem
import Synchronization

/// A port that the system has chosen. Its socket stays open until a listener takes it, so no other program can get it.
package final class FreePort: Sendable {
  /// The address for peers and clients, with the chosen port.
  package let endpoint: Endpoint
  private let descriptor: Mutex<Int32?>

  /// Opens a port on the host of `place`. Returns nil unless both addresses have port 0.
  package init?(for address: String, listeningAt place: String) throws {
    guard address.hasSuffix(":0"), place.hasSuffix(":0") else { return nil }
    // An endpoint can be dialed, so it never has port 0.
    let hosts = try [address, place].map { try Endpoint(String($0.dropLast()) + "1").host }
    let socket = try StreamListener.listen(host: hosts[1], port: 0, named: place)
    let bound = SocketAddress.filled { getsockname(socket, $0, $1) }.address
    do { endpoint = try Endpoint(host: hosts[0], port: Endpoint(bound.description).port) } catch {
      RaftSystem.close(socket)
      throw error
    }
    descriptor = Mutex(socket)
  }

  deinit { if let socket = take() { RaftSystem.close(socket) } }

  /// Returns the listening socket to the first caller, who has to close it.
  func take() -> Int32? { descriptor.withLock { $0.take() } }
}
