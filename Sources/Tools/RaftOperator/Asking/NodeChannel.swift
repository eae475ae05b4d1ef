import RaftCore
import RaftSystem
import RaftTransport

/// A connection to a node, encrypted if there is a key. Every wait ends at a deadline.
final class NodeChannel {
  private let descriptor: Int32
  private let session: TLSSession?
  private let deadline: Int
  private let seconds: Int

  /// Takes ownership of a connected, non-blocking socket.
  init(_ descriptor: Int32, _ session: TLSSession?, by deadline: Int, seconds: Int) throws(NodeError.Obstacle)
  {
    (self.descriptor, self.session, self.deadline, self.seconds) = (descriptor, session, deadline, seconds)
    guard let session else { return }
    while true {
      session.shakeHands()
      try send(session.takeOutput())
      if let failure = session.failure { throw .notSecure(failure) }
      guard !session.isEstablished else { return }
      let answer = try receive()
      guard !answer.isEmpty else { throw .notSecure("it closed the connection") }
      answer.withUnsafeBytes { session.feed($0) }
    }
  }

  deinit { close(descriptor) }

  /// The name of the authority that signed the node's certificate.
  var issuer: String? { session?.certificate?.issuer }

  /// Sends a request, and closes the sending side of the connection.
  func write(_ bytes: Bytes) throws(NodeError.Obstacle) {
    guard let session else {
      try send(bytes)
      shutdown(descriptor, Int32(SHUT_WR))
      return
    }
    let sealed = session.write(bytes)
    session.end()
    try send(sealed + session.takeOutput())
  }

  /// Receives the next bytes; empty at the end.
  func read() throws(NodeError.Obstacle) -> Bytes {
    guard let session else { return try receive() }
    while !session.hasInputEnded {
      let sealed = try receive()
      guard !sealed.isEmpty else { break }
      let plain = sealed.withUnsafeBytes { session.read($0) }
      if let failure = session.failure { throw .notSecure(failure) }
      if !plain.isEmpty { return plain }
    }
    return []
  }

  private func send(_ bytes: Bytes) throws(NodeError.Obstacle) {
    var sent = 0
    while sent < bytes.count {
      try wait(for: POLLOUT)
      let count = bytes[sent...].withUnsafeBytes {
        SystemSocket.offer($0, to: descriptor)
      }
      if count < 0, isPassing(errno) { continue }
      // The node may have answered before it closed the connection.
      guard count > 0 else { return }
      sent += count
    }
  }

  private func receive() throws(NodeError.Obstacle) -> Bytes {
    while true {
      try wait(for: POLLIN)
      var count = 0
      let bytes = Bytes(unsafeUninitializedCapacity: 262_144) { buffer, filled in
        count = recv(descriptor, buffer.baseAddress, buffer.count, 0)
        filled = max(0, count)
      }
      guard count < 0, isPassing(errno) else { return bytes }
    }
  }

  private func wait(for event: Int32) throws(NodeError.Obstacle) {
    guard NodeLink.isReady(descriptor, event, by: deadline) else { throw .silent(seconds: seconds) }
  }

  private func isPassing(_ number: Int32) -> Bool { number == EAGAIN || number == EINTR }
}
