import Foundation
import RaftCore
import RaftTestSupport
import RaftTransport

func reservedEndpoint() throws -> Endpoint {
  try Endpoint(host: "127.0.0.1", port: ReservedPort.lasting().number)
}

/// A simple client with a blocking socket, as one would write it in any language. Blocking calls time out
/// after ten seconds.
final class RawClient: Sendable {
  private let descriptor: Int32

  /// Connects, from `source` if it names another address of this machine.
  init(_ endpoint: Endpoint, from source: UInt32? = nil) throws {
    descriptor = socket(AF_INET, streamSocketType, 0)
    if let source {
      var own = sockaddr_in(localPort: 0)
      own.sin_addr.s_addr = source.bigEndian
      let status = own.withPointer { bind(descriptor, $0, $1) }
      guard status == 0 else { throw SocketFailure("bind") }
    }
    var patience = timeval(tv_sec: 10, tv_usec: 0)
    setsockopt(descriptor, SOL_SOCKET, SO_RCVTIMEO, &patience, socklen_t(MemoryLayout<timeval>.size))
    setsockopt(descriptor, SOL_SOCKET, SO_SNDTIMEO, &patience, socklen_t(MemoryLayout<timeval>.size))
    let status = sockaddr_in(localPort: endpoint.port).withPointer { connect(descriptor, $0, $1) }
    guard status == 0 else { throw SocketFailure("connect") }
  }

  init(accepted descriptor: Int32) { self.descriptor = descriptor }

  deinit { close(descriptor) }

  func send(_ bytes: Bytes) throws {
    var sent = 0
    while sent < bytes.count {
      let count = bytes[sent...].withUnsafeBytes {
        Foundation.send(descriptor, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL))
      }
      guard count >= 0 else { throw SocketFailure("send") }
      sent += count
    }
  }

  func send(_ text: String) throws { try send(Bytes(text.utf8)) }

  /// Calls `recv` once, as the documented client does. The result is empty at the end of the stream.
  func receive(_ limit: Int = 1_024) throws -> Bytes {
    var buffer = Bytes(repeating: 0, count: limit)
    let count = recv(descriptor, &buffer, limit, 0)
    guard count >= 0 else { throw SocketFailure("recv") }
    return Bytes(buffer[..<count])
  }

  func receiveAll() throws -> Bytes {
    var all: Bytes = []
    while true {
      let piece = try receive(65_536)
      if piece.isEmpty { return all }
      all += piece
    }
  }

  func receive(exactly count: Int) throws -> Bytes {
    var all: Bytes = []
    while all.count < count {
      let piece = try receive(count - all.count)
      guard !piece.isEmpty else { throw SocketFailure("recv", 0) }
      all += piece
    }
    return all
  }

  func endOutput() { shutdown(descriptor, Int32(SHUT_WR)) }

  func reset() {
    var linger = linger(l_onoff: 1, l_linger: 0)
    setsockopt(descriptor, SOL_SOCKET, SO_LINGER, &linger, socklen_t(MemoryLayout<Foundation.linger>.size))
  }
}

/// Runs blocking code on a separate thread, because the few threads of tasks and queues must not wait for
/// sockets.
func onThread<Success: Sendable>(_ body: @escaping @Sendable () throws -> Success) async throws -> Success {
  try await withCheckedThrowingContinuation { continuation in
    Thread.detachNewThread { continuation.resume(with: Result { try body() }) }
  }
}
