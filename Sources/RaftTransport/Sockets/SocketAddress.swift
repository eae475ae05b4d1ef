import RaftSystem

/// An IPv4 or IPv6 address and a port, or the path of a Unix socket, in the form that system calls take.
package struct SocketAddress: CustomStringConvertible, Sendable {
  private var storage = sockaddr_storage()
  private(set) var length = socklen_t(MemoryLayout<sockaddr_storage>.size)

  private init() {}

  /// Returns nil if the path is too long.
  init?(unixPath path: String) {
    guard path.utf8.count <= UnixSocketFile.pathBytesMax else { return nil }
    var address = sockaddr_un()
    address.sun_family = sa_family_t(AF_UNIX)
    withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path.utf8) }
    withUnsafeMutableBytes(of: &storage) { $0.storeBytes(of: address, as: sockaddr_un.self) }
    length = socklen_t(MemoryLayout<sockaddr_un>.size)
  }

  var family: Int32 { Int32(storage.ss_family) }

  /// Calls `body` with the arguments for `bind` and `connect`.
  func withPointer<Result>(_ body: (UnsafePointer<sockaddr>, socklen_t) -> Result) -> Result {
    withUnsafePointer(to: storage) { pointer in
      pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { body($0, length) }
    }
  }

  /// Returns a socket that doesn't block, and has begun to connect. If that fails, returns nil and sets `errno`.
  package func beginConnecting() -> Int32? {
    let descriptor = SystemSocket.make(family: family, isBlocking: false)
    guard descriptor >= 0 else { return nil }
    SystemSocket.set(TCP_NODELAY, of: Int32(IPPROTO_TCP), to: 1, on: descriptor)
    let reason = withPointer { connect(descriptor, $0, $1) } == 0 ? 0 : errno
    if [0, EINPROGRESS, EINTR].contains(reason) { return descriptor }
    close(descriptor)
    errno = reason
    return nil
  }

  /// Calls `body` with the storage that `accept`, `getsockname` and `getpeername` fill in.
  static func filled(_ body: (UnsafeMutablePointer<sockaddr>, UnsafeMutablePointer<socklen_t>) -> Int32) -> (
    result: Int32, address: SocketAddress
  ) {
    var address = SocketAddress()
    var length = address.length
    let result = withUnsafeMutablePointer(to: &address.storage) { pointer in
      pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { body($0, &length) }
    }
    address.length = length
    return (result, address)
  }

  /// `host:port`, with brackets around an IPv6 address. For a Unix socket, it is `path:0`, as in Redis.
  package var description: String {
    withUnsafeBytes(of: storage) { bytes in
      if family == AF_UNIX { return String(decoding: bytes[2...].prefix { $0 != 0 }, as: UTF8.self) + ":0" }
      let port = UInt16(bytes[2]) << 8 | UInt16(bytes[3])
      let isVersion6 = family == AF_INET6
      var text = [CChar](repeating: 0, count: Int(INET6_ADDRSTRLEN))
      let address = UnsafeRawBufferPointer(rebasing: bytes[(isVersion6 ? 8 : 4)...])
      guard inet_ntop(family, address.baseAddress, &text, socklen_t(text.count)) != nil else {
        return "unknown"
      }
      let host = String(decoding: text.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
      return isVersion6 ? "[\(host)]:\(port)" : "\(host):\(port)"
    }
  }

  /// The address without its port; nil for a Unix socket.
  var ipAddress: IPAddress? {
    guard family == AF_INET || family == AF_INET6 else { return nil }
    return withUnsafeBytes(of: storage) { IPAddress(bytes: Array($0[family == AF_INET6 ? 8..<24 : 4..<8])) }
  }

  /// Whether machines outside the local network may reach the address. This includes the address that stands
  /// for all of the machine's interfaces.
  var isPublic: Bool {
    withUnsafeBytes(of: storage) { bytes in
      let isVersion6 = family == AF_INET6
      let address = Array(bytes[isVersion6 ? 8..<24 : 4..<8])
      let isMapped = isVersion6 && address[..<10].allSatisfy { $0 == 0 } && address[10] == 0xFF
      guard isVersion6, !isMapped else {
        let start = isMapped ? 12 : 0
        switch (address[start], address[start + 1]) {
        case (10, _), (127, _), (192, 168), (169, 254), (172, 16...31), (100, 64...127): return false
        default: return true
        }
      }
      let isLoopback = address[..<15].allSatisfy { $0 == 0 } && address[15] == 1
      // fc00::/7 is private, and fe80::/10 is link-local.
      return !isLoopback && address[0] & 0xFE != 0xFC && !(address[0] == 0xFE && address[1] & 0xC0 == 0x80)
    }
  }

  /// The number of the address's network, which is as much as a single customer usually gets: an IPv4 address
  /// or the first half of an IPv6 address. A Unix socket counts as 127.0.0.1.
  var origin: UInt64 {
    guard family != AF_UNIX else { return 0x7F00_0001 }
    return withUnsafeBytes(of: storage) { bytes in
      func number(_ range: Range<Int>) -> UInt64 { bytes[range].reduce(0) { $0 << 8 | UInt64($1) } }
      guard family == AF_INET6 else { return number(4..<8) }
      // An IPv4 address mapped to IPv6 begins with ten bytes of 0 and two of 255.
      let isMapped = number(8..<16) == 0 && number(16..<20) == 0xFFFF
      return isMapped ? number(20..<24) : number(8..<16)
    }
  }

  /// Returns the addresses of an endpoint, at least one. Unless `isNumericOnly` is true, this asks the
  /// resolver, which may block for seconds.
  static func resolve(
    _ endpoint: Endpoint, isNumericOnly: Bool = false
  ) throws(TransportError) -> [SocketAddress] {
    try resolve(host: endpoint.host, port: endpoint.port, isNumericOnly: isNumericOnly)
  }

  static func resolve(host: String, port: UInt16, isNumericOnly: Bool = false) throws(TransportError)
    -> [SocketAddress]
  {
    var hints = addrinfo()
    hints.ai_family = AF_UNSPEC
    hints.ai_socktype = SystemSocket.stream
    hints.ai_flags = AI_NUMERICSERV | (isNumericOnly ? AI_NUMERICHOST : 0)
    var list: UnsafeMutablePointer<addrinfo>?
    let status = getaddrinfo(host, String(port), &hints, &list)
    guard status == 0 else {
      throw .cannotResolve(host: host, reason: String(cString: gai_strerror(status)))
    }
    defer { freeaddrinfo(list) }
    var addresses: [SocketAddress] = []
    var next = list
    while let info = next?.pointee {
      next = info.ai_next
      guard let source = info.ai_addr, Int(info.ai_addrlen) <= MemoryLayout<sockaddr_storage>.size else {
        continue
      }
      guard info.ai_family == AF_INET || info.ai_family == AF_INET6 else { continue }
      var address = SocketAddress()
      address.length = info.ai_addrlen
      withUnsafeMutableBytes(of: &address.storage) {
        $0.copyMemory(from: UnsafeRawBufferPointer(start: source, count: Int(info.ai_addrlen)))
      }
      addresses.append(address)
    }
    guard !addresses.isEmpty else { throw .cannotResolve(host: host, reason: "it has no address") }
    return addresses
  }
}

extension Endpoint {
  /// Whether machines outside the local network may reach the endpoint. This asks the resolver, which may
  /// block for seconds.
  public var isPublic: Bool { ((try? SocketAddress.resolve(self)) ?? []).contains { $0.isPublic } }
}
