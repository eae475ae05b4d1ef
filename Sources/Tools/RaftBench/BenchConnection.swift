import RaftSystem
import RaftTransport

/// A client of the load generator, with its connection and its pending requests.
final class BenchConnection {
  /// The state of a client.
  enum State: Equatable {
    /// The client has no connection, and tries the next node at this time.
    case unconnected(retryAt: UInt64)
    /// The client is waiting for a connection.
    case connecting
    /// The client is connected, and is negotiating encryption or logging in.
    case opening
    /// The client can send requests.
    case ready
    /// The node rejected a request, so the client sends nothing until this time.
    case pausing(until: UInt64)
  }

  /// A pending request.
  struct Request {
    /// The time at which the request was sent. At a fixed rate, the time at which it was due.
    var sentAt: UInt64
    var isRead: Bool
  }

  var state = State.unconnected(retryAt: 0)
  /// The index of its node in the plan.
  var node: Int
  private(set) var descriptor: Int32 = -1
  /// The number of connections so far. It identifies events that belong to an earlier connection.
  private(set) var generation = 0
  /// The number of times the client has resumed, after a pause or with a new connection.
  var epoch = 0
  /// The time since which the client has waited for an answer, while any request is pending.
  var waitingSince: UInt64 = 0
  /// The number of failed connection attempts since the last successful one.
  var attempts = 0
  /// The time at which the current connection attempt began.
  var connectingSince: UInt64 = 0
  /// The number of requests so far.
  var issued = 0
  /// Whether any answer to the current batch was an error.
  var isRefused = false

  private var requests: [Request]
  private var head = 0
  /// The number of pending requests.
  private(set) var pending = 0
  /// The start of an incomplete answer.
  var incoming: [UInt8] = []
  private var unsent: [UInt8] = []
  private var unsentFrom = 0
  private var opening: BenchHandshake?
  private var session: TLSSession?

  /// The buffer space that the encryption needs for leftovers of an earlier read.
  private static let recordBytes = 17 << 10

  init(node: Int, depth: Int) {
    self.node = node
    requests = Array(repeating: Request(sentAt: 0, isRead: false), count: depth)
  }

  deinit { disconnect() }

  func push(_ request: Request, at time: UInt64) {
    precondition(pending < requests.count, "more requests are under way than the pipeline is deep")
    if pending == 0 { waitingSince = time }
    requests[(head + pending) % requests.count] = request
    pending += 1
  }

  func pop() -> Request? {
    guard pending > 0 else { return nil }
    let request = requests[head]
    head = head + 1 == requests.count ? 0 : head + 1
    pending -= 1
    return request
  }

  /// Adopts a socket that is connected or connecting.
  func use(_ socket: Int32) {
    disconnect()
    descriptor = socket
    generation += 1
  }

  func disconnect() {
    if descriptor >= 0 { close(descriptor) }
    descriptor = -1
    incoming.removeAll()
    unsent.removeAll()
    (unsentFrom, head, pending, isRefused) = (0, 0, 0, false)
    (opening, session) = (nil, nil)
  }

  /// Starts using a new connection. If the plan requires it, performs a TLS handshake and a login first.
  ///
  /// - Returns: Whether the client can send requests at once. If not, call ``goOn()`` until it can.
  func begin(_ plan: BenchPlan, host: String) throws(BenchError) -> Bool {
    let opening = BenchHandshake(plan, host: host)
    session = opening.session
    guard !opening.isDone else { return true }
    self.opening = opening
    try advance([])
    return self.opening == nil
  }

  /// Continues with the handshake and the login, as far as the received data allows.
  ///
  /// - Returns: Whether the client can now send requests.
  func goOn() throws(BenchError) -> Bool {
    var piece = [UInt8](repeating: 0, count: Self.recordBytes)
    while opening != nil {
      let count = recv(descriptor, &piece, piece.count, 0)
      guard count > 0 else {
        if count < 0, errno == EAGAIN { return false }
        throw Self.loss(count)
      }
      try advance(Array(piece[..<count]))
    }
    return true
  }

  private func advance(_ received: [UInt8]) throws(BenchError) {
    let answer = try opening?.next(received) ?? []
    let error = answer.withUnsafeBytes { sendSealed($0) }
    guard error == 0 else { throw BenchError(systemReason(error)) }
    if opening?.isDone == true { opening = nil }
  }

  /// Receives data from the node into a buffer.
  ///
  /// - Returns: The number of bytes; nil if no data has arrived.
  func receive(into place: UnsafeMutableRawBufferPointer) throws(BenchError) -> Int? {
    let room = session == nil ? place.count : place.count - Self.recordBytes
    guard room > 0 else { throw BenchError("an answer is longer than any value") }
    while true {
      let count = recv(descriptor, place.baseAddress, room, 0)
      guard count > 0 else {
        if count < 0, errno == EAGAIN { return nil }
        throw Self.loss(count)
      }
      guard let session else { return count }
      let plain = session.read(UnsafeRawBufferPointer(rebasing: place[..<count]))
      if let failure = session.failure { throw BenchError(failure) }
      place.copyBytes(from: plain)
      if !plain.isEmpty { return plain.count }
      if session.hasInputEnded { throw Self.loss(0) }
    }
  }

  private static func loss(_ count: Int) -> BenchError {
    BenchError(count == 0 ? "it closed the connection" : systemReason())
  }

  /// Sends bytes, and keeps those that the system doesn't accept yet.
  ///
  /// - Returns: 0, or an error number.
  func send(_ bytes: UnsafeRawBufferPointer) -> Int32 {
    guard let session else { return sendSealed(bytes) }
    return session.write(Array(bytes)).withUnsafeBytes { sendSealed($0) }
  }

  private func sendSealed(_ bytes: UnsafeRawBufferPointer) -> Int32 {
    guard unsent.isEmpty else {
      unsent.append(contentsOf: bytes)
      return 0
    }
    let (count, error) = offer(bytes)
    if count < bytes.count, error == 0 { unsent.append(contentsOf: bytes[count...]) }
    return error
  }

  /// Sends the kept bytes. Returns 0, or an error number.
  func flush() -> Int32 {
    let (count, error) = unsent.withUnsafeBytes { offer(UnsafeRawBufferPointer(rebasing: $0[unsentFrom...])) }
    unsentFrom += count
    if unsentFrom == unsent.count {
      unsent.removeAll(keepingCapacity: true)
      unsentFrom = 0
    }
    return error
  }

  /// Whether there are bytes that the system hasn't accepted yet.
  var isBlocked: Bool { !unsent.isEmpty }

  private func offer(_ bytes: UnsafeRawBufferPointer) -> (count: Int, error: Int32) {
    var sent = 0
    while sent < bytes.count {
      let count = SystemSocket.offer(UnsafeRawBufferPointer(rebasing: bytes[sent...]), to: descriptor)
      if count < 0 { return (sent, errno == EAGAIN ? 0 : errno) }
      sent += count
    }
    return (sent, 0)
  }
}

/// The addresses of a node, resolved once.
struct BenchAddress {
  let name: String
  let host: String
  /// The one that has answered comes first, so that not every client waits for a dead one.
  private var candidates: [SocketAddress]

  init(_ node: (host: String, port: UInt16)) throws(BenchError) {
    name = "\(node.host):\(node.port)"
    host = node.host
    do { candidates = try BlockingStream.addresses(host: node.host, port: node.port) } catch {
      throw Self.explain(error, name)
    }
  }

  /// Returns a connected socket, on which each call blocks for `patience` seconds at most.
  mutating func connect(patience: Double) throws(BenchError) -> Int32 {
    do throws(BlockingStream.Failure) {
      let (socket, index) = try BlockingStream.connect(
        toOneOf: candidates, .each(milliseconds: Int(patience * 1_000)))
      candidates.swapAt(0, index)
      SystemSocket.setBlocking(socket, true)
      var time = timeval(tv_sec: Int(patience), tv_usec: .init(1e6 * (patience - patience.rounded(.down))))
      for option in [SO_SNDTIMEO, SO_RCVTIMEO] {
        setsockopt(socket, SOL_SOCKET, option, &time, socklen_t(MemoryLayout<timeval>.size))
      }
      return socket
    } catch {
      throw Self.explain(error, name)
    }
  }

  /// Returns a socket that has begun to connect. Each attempt uses the next address.
  func beginConnecting(attempt: Int) -> Int32? { candidates[attempt % candidates.count].beginConnecting() }

  private static func explain(_ failure: BlockingStream.Failure, _ name: String) -> BenchError {
    switch failure {
    case .noAddress(let reason): BenchError("\(name) cannot be found: \(reason)")
    case .noConnection(let number): BenchError("\(name) does not answer: \(systemReason(number))")
    default: BenchError("\(name) does not answer")
    }
  }
}
