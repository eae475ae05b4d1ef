import RaftSystem

/// The outcome of a call on a socket that may have to wait.
package enum SocketCallResult {
  /// This many bytes were sent or received.
  case moved(Int)
  /// Nothing can be sent or received right now.
  case wouldBlock
  /// The other side will send nothing more.
  case ended
  /// The connection is broken.
  case failed(Int32)
}

/// The system calls on a TCP socket, given its file descriptor. None of them block. If the socket's loop has a
/// ``SimulatedLoopEnvironment``, that gets the calls instead.
enum Socket {
  /// Configures a socket to send small responses at once, and to detect a vanished other end.
  static func prepare(_ descriptor: Int32, keepAliveSeconds: Int) {
    SystemSocket.set(TCP_NODELAY, of: Int32(IPPROTO_TCP), to: 1, on: descriptor)
    SystemSocket.keepAlive(descriptor, seconds: keepAliveSeconds)
  }

  /// Limits the output that the system accepts while the other side reads nothing; nil restores its own limit. Unlike a fixed
  /// send buffer, this doesn't limit the bytes in flight, so a distant client keeps its bandwidth.
  static func limitUnsentBytes(to bytes: Int?, on descriptor: Int32, of loop: EventLoop) {
    guard loop.world == nil else { return }
    SystemSocket.set(TCP_NOTSENT_LOWAT, of: Int32(IPPROTO_TCP), to: bytes ?? 0, on: descriptor)
  }

  /// Lowers the size of a socket's send buffer, if Linux's default is larger.
  static func shrinkSendBuffer(to bytes: Int, on descriptor: Int32, of loop: EventLoop) {
    guard loop.world == nil, bytes < 208 << 10 else { return }
    // Linux doubles the value, for its own bookkeeping.
    SystemSocket.set(SO_SNDBUF, of: SOL_SOCKET, to: max(bytes / 2, 2 << 10), on: descriptor)
  }

  /// Returns the pending error of a socket, or 0 if there is none. Reading the error clears it.
  static func pendingError(_ descriptor: Int32, of loop: EventLoop) -> Int32 {
    loop.world?.pendingError(descriptor) ?? SystemSocket.pendingError(descriptor)
  }

  /// Sends as many of the bytes as the system accepts in one call.
  static func send(_ bytes: UnsafeRawBufferPointer, on descriptor: Int32, of loop: EventLoop)
    -> SocketCallResult
  {
    if let world = loop.world { return world.send(bytes, on: descriptor) }
    while true {
      let count = SystemSocket.offer(bytes, to: descriptor)
      if count >= 0 { return .moved(count) }
      switch errno {
      case EINTR: continue
      case EAGAIN, EWOULDBLOCK: return .wouldBlock
      default: return .failed(errno)
      }
    }
  }

  /// Receives the available data in one call, as much as fits in `buffer`.
  static func receive(into buffer: UnsafeMutableRawBufferPointer, on descriptor: Int32, of loop: EventLoop)
    -> SocketCallResult
  {
    if let world = loop.world { return world.receive(into: buffer, on: descriptor) }
    while true {
      let count = recv(descriptor, buffer.baseAddress, buffer.count, 0)
      if count > 0 { return .moved(count) }
      if count == 0 { return .ended }
      switch errno {
      case EINTR: continue
      case EAGAIN, EWOULDBLOCK: return .wouldBlock
      default: return .failed(errno)
      }
    }
  }

  /// Returns whether data has arrived that hasn't been received yet.
  static func hasInput(on descriptor: Int32, of loop: EventLoop) -> Bool {
    if let world = loop.world {
      guard case .moved = world.receive(into: .init(start: nil, count: 0), on: descriptor) else {
        return false
      }
      return true
    }
    var byte: UInt8 = 0
    return recv(descriptor, &byte, 1, Int32(MSG_PEEK)) > 0
  }

  /// Sends the end of the stream. Returns false if the connection is broken.
  static func endOutput(_ descriptor: Int32, of loop: EventLoop) -> Bool {
    loop.world?.endOutput(descriptor) ?? (shutdown(descriptor, Int32(SHUT_WR)) == 0)
  }

  static func close(_ descriptor: Int32, of loop: EventLoop) {
    if let world = loop.world { world.close(descriptor) } else { RaftSystem.close(descriptor) }
  }

  /// Whether a socket is connected to itself. This can happen when dialing an ephemeral port on which nothing
  /// is listening (TCP simultaneous open). Such a socket would answer its own hello, and keep the port from
  /// the node that belongs there.
  static func isConnectedToItself(_ descriptor: Int32) -> Bool {
    let local = SocketAddress.filled { getsockname(descriptor, $0, $1) }
    let remote = SocketAddress.filled { getpeername(descriptor, $0, $1) }
    return local.result == 0 && remote.result == 0 && local.address.description == remote.address.description
  }
}
