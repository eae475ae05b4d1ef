import RaftCore
import RaftProcess
import RaftSystem
import RaftTransport

/// Sends requests to nodes over their client protocol, one per connection. Whatever answers at an address,
/// each request is limited in time and bytes.
enum NodeLink {
  /// The maximum size of an answer, in bytes.
  static let answerBytesMax = 512 << 20

  /// Sends a request to one of several nodes. If only the leader can execute it, the leader receives it next.
  ///
  /// - Parameter isRepeatable: Whether the next node may receive a request that may have reached another one.
  static func ask(
    _ request: NodeRequest, anyOf addresses: [String], seconds: Int, isRepeatable: Bool = true
  ) throws(NodeError) -> NodeReply {
    var errors: [NodeError] = []
    for address in addresses {
      do throws(NodeError) {
        return try ask(request, at: address, seconds: seconds)
      } catch {
        switch error {
        case .unreachable(_, let obstacle) where isRepeatable || !obstacle.mayHaveArrived:
          errors.append(error)
        case .unreachable(let address, let obstacle):
          throw .notInTime("\(address) does not answer: \(obstacle); the outcome of the request is unknown")
        case .unreadable: errors.append(error)
        case .refused(let failure) where Self.isWorthAnother(failure): errors.append(error)
        default: throw error
        }
      }
    }
    guard let first = errors.first else { throw .senseless("--ip names no node") }
    throw errors.count == 1 ? first : .nobody(errors)
  }

  /// Whether another node may be able to do what this one currently can't.
  private static func isWorthAnother(_ failure: NodeFailure) -> Bool {
    failure.outcome == "not_executed"
      && ["no_leader", "not_ready", "too_many_connections", "stopping", "busy", "not_leader"].contains(
        failure.code)
  }

  private static func ask(_ request: NodeRequest, at address: String, seconds: Int) throws(NodeError)
    -> NodeReply
  {
    var address = address
    for _ in 0..<4 {
      do throws(NodeError) {
        return try askOnce(request, at: address, seconds: seconds)
      } catch {
        guard case .refused(let failure) = error, failure.code == "not_leader", let leader = failure.leader,
          leader != address
        else { throw error }
        address = leader
      }
    }
    throw .notInTime("the nodes name each other as leader; try again in a few seconds")
  }

  /// Sends a request to one node.
  static func askOnce(_ request: NodeRequest, at address: String, seconds: Int) throws(NodeError) -> NodeReply
  {
    let endpoint: Endpoint
    do { endpoint = try Endpoint(address) } catch { throw .senseless("\(error)") }
    let answer = try exchange(request.line, with: endpoint, seconds: seconds)
    guard let reply = NodeReply(answer) else {
      // The text is the beginning of a node's answer, or the answer of something else.
      guard answer.starts(with: Bytes(#"{"type":"#.utf8)) else { throw .unreadable(address) }
      throw .unreachable(address, .closed)
    }
    if let failure = reply.failure { throw .refused(failure) }
    guard reply.text(of: "type") != nil else { throw .unreadable(address) }
    return reply
  }

  // MARK: - The connection

  /// Sends bytes, and returns everything received until the connection ends.
  private static func exchange(
    _ bytes: Bytes, with endpoint: Endpoint, seconds: Int
  ) throws(NodeError) -> Bytes {
    let channel = try open(endpoint, seconds: seconds)
    do throws(NodeError.Obstacle) {
      try channel.write(bytes)
      var answer = Bytes()
      while true {
        let next = try channel.read()
        guard !next.isEmpty else { break }
        answer += next
        guard answer.count <= answerBytesMax else { throw .endless }
      }
      guard !answer.isEmpty else { throw .closed }
      return answer
    } catch {
      throw .unreachable("\(endpoint)", error)
    }
  }

  private static func open(_ endpoint: Endpoint, seconds: Int) throws(NodeError) -> NodeChannel {
    let deadline = milliseconds + seconds * 1_000
    let descriptor = try connect(to: endpoint, by: deadline, seconds)
    do throws(NodeError.Obstacle) {
      return try NodeChannel(descriptor, NodeSecurity.session(to: endpoint), by: deadline, seconds: seconds)
    } catch {
      throw .unreachable("\(endpoint)", error)
    }
  }

  /// Returns the name of the authority that signed the certificate of a node.
  static func issuer(at address: String, seconds: Int) throws(NodeError) -> String {
    let endpoint: Endpoint
    do { endpoint = try Endpoint(address) } catch { throw .senseless("\(error)") }
    return try open(endpoint, seconds: seconds).issuer ?? ""
  }

  static func connect(
    to endpoint: Endpoint, by deadline: Int, _ seconds: Int
  ) throws(NodeError) -> Int32 {
    var hints = addrinfo()
    hints.ai_socktype = SystemSocket.stream
    var found: UnsafeMutablePointer<addrinfo>?
    let status = getaddrinfo(endpoint.host, "\(endpoint.port)", &hints, &found)
    guard status == 0, let first = found else {
      throw .unreachable("\(endpoint)", .noAddress(String(cString: gai_strerror(status))))
    }
    defer { freeaddrinfo(found) }
    var obstacle = NodeError.Obstacle.other("no address")
    for candidate in sequence(first: first, next: { $0.pointee.ai_next }) {
      let descriptor = SystemSocket.make(family: candidate.pointee.ai_family, isBlocking: false)
      guard descriptor >= 0 else {
        obstacle = .other(reason(errno))
        continue
      }
      guard let failure = failureToConnect(descriptor, candidate, by: deadline, seconds) else {
        return descriptor
      }
      close(descriptor)
      obstacle = failure
    }
    throw .unreachable("\(endpoint)", obstacle)
  }

  private static func failureToConnect(
    _ descriptor: Int32, _ candidate: UnsafeMutablePointer<addrinfo>, by deadline: Int, _ seconds: Int
  ) -> NodeError.Obstacle? {
    var number: Int32 = 0
    if RaftSystem.connect(descriptor, candidate.pointee.ai_addr, candidate.pointee.ai_addrlen) != 0 {
      number = errno
      if number == EINPROGRESS {
        guard isReady(descriptor, POLLOUT, by: deadline) else { return .noConnection(seconds: seconds) }
        var length = socklen_t(MemoryLayout<Int32>.size)
        getsockopt(descriptor, SOL_SOCKET, SO_ERROR, &number, &length)
      }
    }
    switch number {
    case 0: return nil
    case ECONNREFUSED: return .refused
    case ETIMEDOUT: return .noConnection(seconds: seconds)
    case EHOSTUNREACH, ENETUNREACH: return .noWay(reason(number))
    default: return .other(reason(number))
    }
  }

  static func isReady(_ descriptor: Int32, _ event: Int32, by deadline: Int) -> Bool {
    while true {
      var poll = pollfd(fd: descriptor, events: Int16(event), revents: 0)
      let count = RaftSystem.poll(&poll, 1, Int32(clamping: max(0, deadline - milliseconds)))
      if count < 0, errno == EINTR { continue }
      return count > 0
    }
  }

  private static func reason(_ number: Int32) -> String { systemReason(number) }

  /// The time of a monotonic clock.
  static var milliseconds: Int { Int(SystemClock.microseconds(CLOCK_MONOTONIC) / 1_000) }
}
