import RaftCore
import RaftKVClient
import RaftProcess
import RaftSystem
import RaftTransport

/// Sends requests to nodes over their client protocol. Whatever answers at an address,
/// each request is limited in time and bytes.
package enum NodeRequestClient {
  /// The maximum size of an answer, in bytes.
  static let answerBytesMax = 512 << 20

  /// Sends a request to one of several nodes. If only the leader can execute it, the leader receives it next.
  ///
  /// - Parameter isRepeatable: Whether the next node may receive a request that may have reached another one.
  static func ask(
    _ request: NodeRequest, anyOf addresses: [String], seconds: Int, isRepeatable: Bool = true
  ) throws(NodeError) -> NodeReply {
    var failover = RequestFailoverState(isRepeatable: isRepeatable)
    return try ask(request, anyOf: addresses, seconds: seconds, &failover)
  }

  static func ask(
    _ request: NodeRequest, anyOf addresses: [String], seconds: Int, _ failover: inout RequestFailoverState
  )
    throws(NodeError) -> NodeReply
  {
    try withNode(of: addresses, &failover) { address throws(NodeError) in
      try ask(request, at: address, seconds: seconds)
    }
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
    guard reply["type"] != nil else { throw .unreadable(address) }
    return reply
  }

  /// Sends short requests to one node in a pipeline. It throws only if trying again can help, and returns other errors
  /// as replies.
  package static func ask(all requests: [NodeRequest], at address: String, seconds: Int) throws -> [NodeReply]
  {
    let answer = try exchange(
      requests.flatMap(\.line), lines: requests.count, with: Endpoint(address), seconds: seconds)
    let replies = answer.split(separator: UInt8(ascii: "\n")).compactMap { NodeReply(Bytes($0)) }
    for failure in replies.compactMap(\.failure)
    where failure.isTemporary || failure.outcome == "unknown" {
      throw NodeError.refused(failure)
    }
    guard replies.count == requests.count else { throw NodeError.unreachable(address, .closed) }
    return replies
  }

  // MARK: - The connection

  /// Sends bytes, and returns the lines that answer them. The sending side stays open, because some proxies take its end
  /// for the end of the whole connection.
  static func exchange(
    _ bytes: Bytes, lines: Int = 1, with endpoint: Endpoint, seconds: Int
  ) throws(NodeError) -> Bytes {
    let stream = try open(endpoint, NodeTLSSettings.session(to: endpoint), seconds: seconds)
    var (answer, missing) = (Bytes(), lines)
    do throws(BlockingStream.Failure) {
      try stream.offer(bytes)
      while answer.count <= answerBytesMax, case let next = try stream.read(), !next.isEmpty {
        answer += next
        missing -= next.count { $0 == UInt8(ascii: "\n") }
        if missing <= 0, next.last == UInt8(ascii: "\n") { break }
      }
    } catch {
      // The node may have answered before the connection broke. A truncated answer is not valid JSON.
      let obstacle = NodeError.UnreachableReason(error, seconds: seconds)
      guard obstacle == .closed else { throw .unreachable("\(endpoint)", obstacle) }
    }
    guard answer.count <= answerBytesMax else { throw .unreachable("\(endpoint)", .endless) }
    guard !answer.isEmpty else { throw .unreachable("\(endpoint)", .closed) }
    return answer
  }

  /// Returns a connection on which all waits together take `seconds` at most.
  package static func open(_ endpoint: Endpoint, _ session: TLSSession?, seconds: Int) throws(NodeError)
    -> BlockingStream
  {
    do throws(BlockingStream.Failure) {
      let deadline = SystemClock.milliseconds + seconds * 1_000
      let stream = try BlockingStream(host: endpoint.host, port: endpoint.port, .until(deadline))
      if let session { try stream.encrypt(with: session) }
      return stream
    } catch {
      throw .unreachable("\(endpoint)", NodeError.UnreachableReason(error, seconds: seconds))
    }
  }

  /// Returns the name of the authority that signed the certificate of a node.
  static func issuer(at address: String, seconds: Int) throws(NodeError) -> String {
    let endpoint: Endpoint
    do { endpoint = try Endpoint(address) } catch { throw .senseless("\(error)") }
    let stream = try open(endpoint, NodeTLSSettings.session(to: endpoint), seconds: seconds)
    return stream.sessions.last?.certificate?.issuer ?? ""
  }
}
