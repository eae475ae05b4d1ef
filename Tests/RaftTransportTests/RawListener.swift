import Foundation
import RaftCore
import RaftTestSupport
import RaftTransport

/// A peer that accepts connections, completes handshakes, and never reads again.
final class RawListener: Sendable {
  private let descriptor: Int32

  init(_ endpoint: Endpoint) throws {
    descriptor = try listenerSocket()
    guard sockaddr_in(localPort: endpoint.port).withPointer({ bind(descriptor, $0, $1) }) == 0,
      listen(descriptor, 16) == 0
    else {
      throw SocketFailure("listen")
    }
  }

  deinit { close(descriptor) }

  /// Accepts one connection.
  func accept() throws -> RawClient {
    let accepted = Foundation.accept(descriptor, nil, nil)
    guard accepted >= 0 else { throw SocketFailure("accept") }
    return RawClient(accepted: accepted)
  }

  /// Accepts one connection, and replies to its hello as node `number`.
  func shakeHands(as number: UInt64) throws -> RawClient {
    let peer = try accept()
    var decoder = FrameDecoder(frameBytesMax: 1 << 20)
    while true {
      decoder.append(try peer.receive())
      guard let frame = try decoder.next() else { continue }
      var writer = ByteWriter()
      Welcome(identity: identity(node: number), chosenVersion: 2, chosenFeatures: 0)
        .writeFrame(answering: try Hello(frame), into: &writer)
      try peer.send(writer.bytes)
      return peer
    }
  }
}
