import RaftCore
import RaftSystem

/// A client's connection, plain or encrypted, whose calls wait. Never use it on an event loop.
package final class BlockingStream {
  /// The limit for waiting.
  package enum WaitTimeouts {
    /// All waits end at this value of `SystemClock.milliseconds`.
    case until(Int)
    /// Each wait may take this long.
    case each(milliseconds: Int)

    /// Returns the end of a wait that has to share the remaining time with others.
    fileprivate func deadline(oneOf waits: Int = 1) -> Int {
      let now = SystemClock.milliseconds
      switch self {
      case .until(let end): return now + (end - now) / waits
      case .each(let milliseconds): return now + milliseconds
      }
    }
  }

  package enum Failure: Error {
    /// The host name doesn't resolve.
    case noAddress(String)
    /// No address accepts a connection. The error number is that of the last one.
    case noConnection(Int32)
    case silent(isSending: Bool)
    case broken(Int32)
    case closedInHandshake
    /// The connection ended without the message that ends the encryption, so an attacker may have truncated it.
    case cut
    /// The session has failed, and knows why.
    case notSecure(TLSSession)
  }

  /// The socket, which doesn't block.
  package let descriptor: Int32
  /// What a person waits for while the other side is silent.
  private let subject: String
  package var patience: WaitTimeouts
  /// The encryptions, the outermost first. A tunnel through an encrypted proxy has two.
  package private(set) var sessions: [TLSSession] = []

  package init(host: String, port: UInt16, _ patience: WaitTimeouts) throws(Failure) {
    self.patience = patience
    subject = "an answer from \(host.contains(":") ? "[\(host)]" : host):\(port)"
    descriptor = try WaitNotice.during("a connection to \(host)") { () throws(Failure) in
      try Self.connect(toOneOf: try Self.addresses(host: host, port: port), patience).descriptor
    }
  }

  deinit { close(descriptor) }

  // MARK: - Connecting

  package static func addresses(host: String, port: UInt16) throws(Failure) -> [SocketAddress] {
    do { return try SocketAddress.resolve(host: host, port: port) } catch {
      guard case .cannotResolve(_, let reason) = error else { throw .noAddress("\(error)") }
      throw .noAddress(reason)
    }
  }

  /// Returns a socket that doesn't block, and the index of the first address that has accepted it.
  ///
  /// Counter-example to giving the first address all the time: a name has an IPv6 address, and a firewall drops IPv6.
  package static func connect(toOneOf addresses: [SocketAddress], _ patience: WaitTimeouts) throws(Failure)
    -> (
      descriptor: Int32, index: Int
    )
  {
    var reason = EHOSTUNREACH
    for (index, address) in addresses.enumerated() {
      guard let descriptor = address.beginConnecting() else {
        reason = errno
        continue
      }
      let deadline = patience.deadline(oneOf: addresses.count - index)
      reason =
        isReady(descriptor, for: POLLOUT, by: deadline) ? SystemSocket.pendingError(descriptor) : ETIMEDOUT
      if reason == 0 { return (descriptor, index) }
      close(descriptor)
    }
    throw .noConnection(reason)
  }

  /// Completes a handshake. All further bytes pass through the session.
  package func encrypt(with session: TLSSession) throws(Failure) {
    do throws(Failure) {
      while true {
        session.shakeHands()
        // The other side may have said why it closed the connection.
        try offer(session.takeOutput())
        guard session.failure == nil else { throw .notSecure(session) }
        guard !session.isEstablished else { return sessions.append(session) }
        let answer = try read()
        guard !answer.isEmpty else { throw .closedInHandshake }
        answer.withUnsafeBytes { session.feed($0) }
      }
    } catch {
      if case .broken = error { throw .closedInHandshake }
      throw error
    }
  }

  // MARK: - Sending

  package func write(_ bytes: Bytes) throws(Failure) { try write(bytes, through: sessions[...]) }

  /// Writes, but ignores a broken connection, from which an answer may still be read.
  package func offer(_ bytes: Bytes) throws(Failure) {
    do { try write(bytes) } catch {
      guard case .broken = error else { throw error }
    }
  }

  private func write(_ bytes: Bytes, through sessions: ArraySlice<TLSSession>) throws(Failure) {
    if let session = sessions.last {
      let sealed = session.write(bytes)
      guard session.failure == nil else { throw .notSecure(session) }
      return try write(sealed, through: sessions.dropLast())
    }
    var rest = bytes[...]
    while !rest.isEmpty {
      guard isReady(for: POLLOUT) else {
        throw .silent(isSending: true)
      }
      let count = rest.withUnsafeBytes { SystemSocket.offer($0, to: descriptor) }
      guard count > 0 || errno == EAGAIN || errno == EINTR else { throw .broken(errno) }
      rest = rest.dropFirst(max(0, count))
    }
  }

  // MARK: - Receiving

  /// Returns the next bytes, or none at the end.
  package func read() throws(Failure) -> Bytes { try read(through: sessions[...]) }

  private func read(through sessions: ArraySlice<TLSSession>) throws(Failure) -> Bytes {
    guard let session = sessions.last else {
      while isReady(for: POLLIN) {
        if let bytes = try arrivedBytes() { return bytes }
      }
      throw .silent(isSending: false)
    }
    // Data can arrive together with the end of the handshake, or with an alert, and then still counts.
    var sealed = Bytes()
    while true {
      let plain = sealed.withUnsafeBytes { session.read($0) }
      if !plain.isEmpty { return plain }
      guard session.failure == nil else { throw .notSecure(session) }
      if session.hasInputEnded { return [] }
      sealed = try read(through: sessions.dropLast())
      guard !sealed.isEmpty else { throw .cut }
    }
  }

  /// Returns bytes of the socket, without waiting or decrypting: nil if none have arrived, and none at the end.
  package func arrivedBytes() throws(Failure) -> Bytes? {
    var count = 0
    let bytes = Bytes(unsafeUninitializedCapacity: 64 << 10) { buffer, filled in
      count = recv(descriptor, buffer.baseAddress, buffer.count, 0)
      filled = max(0, count)
    }
    guard count >= 0 || errno == EAGAIN || errno == EINTR else { throw .broken(errno) }
    return count < 0 ? nil : bytes
  }

  private func isReady(for event: Int32) -> Bool {
    WaitNotice.during(subject) { Self.isReady(descriptor, for: event, by: patience.deadline()) }
  }

  private static func isReady(_ descriptor: Int32, for event: Int32, by deadline: Int) -> Bool {
    while true {
      var wanted = pollfd(fd: descriptor, events: Int16(event), revents: 0)
      let count = poll(&wanted, 1, Int32(clamping: max(0, deadline - SystemClock.milliseconds)))
      if count >= 0 || errno != EINTR { return count > 0 }
    }
  }
}
