import RaftCore
import RaftSystem
import RaftTransport

/// A blocking connection to a node, with a timeout.
final class NodeSocket {
  private let descriptor: Int32
  private var received: Bytes = []

  /// Connects to a node. Returns nil if the node doesn't accept the connection.
  init?(_ endpoint: Endpoint, patienceSeconds: Int) {
    var hints = addrinfo()
    hints.ai_socktype = SystemSocket.stream
    var found: UnsafeMutablePointer<addrinfo>?
    guard getaddrinfo(endpoint.host, "\(endpoint.port)", &hints, &found) == 0, let found else { return nil }
    defer { freeaddrinfo(found) }
    descriptor = SystemSocket.make(family: found.pointee.ai_family, isBlocking: true)
    var patience = timeval(tv_sec: patienceSeconds, tv_usec: 0)
    let length = socklen_t(MemoryLayout<timeval>.size)
    setsockopt(descriptor, SOL_SOCKET, SO_RCVTIMEO, &patience, length)
    setsockopt(descriptor, SOL_SOCKET, SO_SNDTIMEO, &patience, length)
    var isOn: Int32 = 1
    setsockopt(descriptor, Int32(IPPROTO_TCP), TCP_NODELAY, &isOn, socklen_t(MemoryLayout<Int32>.size))
    guard connect(descriptor, found.pointee.ai_addr, found.pointee.ai_addrlen) == 0 else { return nil }
  }

  deinit { close(descriptor) }

  /// Sends all bytes. Returns false if that fails or takes too long.
  func send(_ bytes: Bytes) -> Bool {
    var sent = 0
    while sent < bytes.count {
      let count = bytes[sent...].withUnsafeBytes {
        SystemSocket.offer($0, to: descriptor)
      }
      guard count > 0 else { return false }
      sent += count
    }
    return true
  }

  /// Receives until `end` arrives, and returns everything up to and including it. Returns nil if it doesn't
  /// arrive.
  func receive(through end: Bytes) -> Bytes? {
    var buffer = Bytes(repeating: 0, count: 64 << 10)
    var searched = 0
    while true {
      if let place = place(of: end, from: searched) {
        defer { received.removeFirst(place + end.count) }
        return Bytes(received[..<(place + end.count)])
      }
      searched = max(received.count - end.count + 1, 0)
      let count = recv(descriptor, &buffer, buffer.count, 0)
      guard count > 0 else { return nil }
      received += buffer[..<count]
    }
  }

  private func place(of end: Bytes, from start: Int) -> Int? {
    guard let first = end.first else { return start }
    var index = start
    while index + end.count <= received.count {
      if received[index] == first, received[index..<(index + end.count)].elementsEqual(end) { return index }
      index += 1
    }
    return nil
  }
}

/// The monotonic clock, in milliseconds.
enum MonotonicClock {
  static var milliseconds: Double {
    var time = timespec()
    clock_gettime(CLOCK_MONOTONIC, &time)
    return Double(time.tv_sec) * 1e3 + Double(time.tv_nsec) / 1e6
  }

  static func sleep(until milliseconds: Double) {
    let left = milliseconds - self.milliseconds
    if left > 0 { usleep(UInt32(min(left, 1_000_000) * 1_000)) }
  }
}

/// Encodes requests in the form that Redis clients send.
enum RedisRequest {
  static func bytes(_ words: [Bytes]) -> Bytes {
    var bytes = Bytes("*\(words.count)\r\n".utf8)
    for word in words {
      bytes += Bytes("$\(word.count)\r\n".utf8)
      bytes += word
      bytes += [0x0D, 0x0A]
    }
    return bytes
  }

  static func bytes(_ text: String) -> Bytes { bytes(text.split(separator: " ").map { Bytes($0.utf8) }) }
}
