import Foundation

/// A simple client with a blocking socket, as one would write it in any language.
///
/// `@unchecked Sendable`: only one thread uses it at a time.
final class SocketClient: @unchecked Sendable {
  private let descriptor: Int32
  /// Received bytes that ``receiveLine()`` hasn't returned yet.
  private var received: [UInt8] = []
  /// Whether the node knows that the client will reuse the connection.
  private var isKept = false

  /// Connects to a port of 127.0.0.1 or another host, from `source` if it names another address of this
  /// machine. Every blocking call times out after `seconds`.
  init(
    to port: UInt16, of host: UInt32 = 0x7F00_0001, from source: UInt32? = nil, patience seconds: Int = 30
  ) throws(SocketFailure) {
    descriptor = socket(AF_INET, streamSocketType, 0)
    guard descriptor >= 0 else { throw SocketFailure("socket") }
    var patience = timeval(tv_sec: seconds, tv_usec: 0)
    let length = socklen_t(MemoryLayout<timeval>.size)
    setsockopt(descriptor, SOL_SOCKET, SO_RCVTIMEO, &patience, length)
    setsockopt(descriptor, SOL_SOCKET, SO_SNDTIMEO, &patience, length)
    var isOn: Int32 = 1
    setsockopt(descriptor, Int32(IPPROTO_TCP), TCP_NODELAY, &isOn, socklen_t(MemoryLayout<Int32>.size))
    if let source {
      var own = sockaddr_in(localPort: 0)
      own.sin_addr.s_addr = source.bigEndian
      guard own.withPointer({ bind(descriptor, $0, $1) }) == 0 else { throw SocketFailure("bind") }
    }
    var address = sockaddr_in(localPort: port)
    address.sin_addr.s_addr = host.bigEndian
    // The deinitializer closes the descriptor. If it were closed here as well, the second close could hit
    // another connection's descriptor.
    guard address.withPointer({ connect(descriptor, $0, $1) }) == 0 else { throw SocketFailure("connect") }
  }

  deinit { close(descriptor) }

  func send(_ bytes: [UInt8]) throws(SocketFailure) {
    var sent = 0
    while sent < bytes.count {
      let count = bytes[sent...].withUnsafeBytes {
        Foundation.send(descriptor, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL))
      }
      guard count >= 0 else { throw SocketFailure("send") }
      sent += count
    }
  }

  func send(_ text: String) throws(SocketFailure) { try send(Array(text.utf8)) }

  /// Calls `recv` once, as the documented client does. The result is empty at the end of the stream.
  func receive(_ limit: Int = 1_024) throws(SocketFailure) -> [UInt8] {
    let buffer = UnsafeMutableBufferPointer<UInt8>.allocate(capacity: limit)
    defer { buffer.deallocate() }
    let count = recv(descriptor, buffer.baseAddress, limit, 0)
    guard count >= 0 else { throw SocketFailure("recv") }
    return Array(UnsafeBufferPointer(rebasing: buffer[..<count]))
  }

  /// The next line without its newline, or nil at the end of the stream.
  func receiveLine() throws(SocketFailure) -> String? {
    var searched = 0
    while true {
      if let end = received.indexOfNewline(from: searched) {
        let line = String(decoding: received[..<end], as: UTF8.self)
        received.removeFirst(end + 1)
        return line
      }
      searched = received.count
      let piece = try receive(65_536)
      guard !piece.isEmpty else { return nil }
      received += piece
    }
  }

  /// Everything up to the end of the stream.
  func receiveToEnd() throws(SocketFailure) -> [UInt8] {
    var all = received
    received = []
    while true {
      let piece = try receive(65_536)
      if piece.isEmpty { return all }
      all += piece
    }
  }

  /// Sends a newline after a response, so that the connection may stay idle for long.
  func keepOpen() {
    guard !isKept else { return }
    isKept = true
    try? send("\n")
  }

  /// Signals the end of the client's output.
  func endOutput() { shutdown(descriptor, Int32(SHUT_WR)) }

  /// Makes the connection end with a reset when it's closed.
  func resetWhenClosed() {
    var linger = linger(l_onoff: 1, l_linger: 0)
    setsockopt(descriptor, SOL_SOCKET, SO_LINGER, &linger, socklen_t(MemoryLayout<Foundation.linger>.size))
  }
}

extension [UInt8] {
  /// The index of the first newline at or after `start`. In a debug build, `firstIndex(of:)` would be slower
  /// than the node that sent the bytes.
  func indexOfNewline(from start: Int) -> Int? {
    withUnsafeBytes { bytes in
      guard let base = bytes.baseAddress, let found = memchr(base + start, 10, bytes.count - start) else {
        return nil
      }
      return UnsafeRawPointer(found) - base
    }
  }
}

extension SocketClient {
  /// Sends one request with a newline, and reads the response. The connection stays open.
  func ask(_ request: String) throws -> Answer {
    try send(request + "\n")
    guard let line = try receiveLine() else { throw SocketFailure("recv", ECONNRESET) }
    keepOpen()
    return try Answer(line)
  }

  /// Sends one request on a separate connection, as the original's clients do, and reads to the end.
  static func askOnce(_ request: String, of port: UInt16, patience seconds: Int = 30) throws -> Answer {
    let client = try SocketClient(to: port, patience: seconds)
    try client.send(request)
    return try Answer(String(decoding: try client.receiveToEnd(), as: UTF8.self))
  }
}
