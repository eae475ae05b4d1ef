import RaftCore
import RaftJSON
import RaftTransport

/// Serves one request, in JSON or HTTP, and then closes the connection. A client can therefore make the replica hold
/// only one short request and its reply.
///
/// `@unchecked Sendable`: confined to the replica's loop, like the connection that it serves.
final class SingleRequestConnection: StreamHandler, @unchecked Sendable {
  /// The maximum time for a request to arrive.
  private static let millisecondsMax: UInt64 = 30_000

  private let replica: any OperatorReplicaAccess
  private let connection: StreamConnection
  private let isJSON: Bool
  private let isHead: Bool
  private var json = JSONParser(limits: JSONLimits(bytesMax: HTTPParser.headBytesMax))
  private var http = HTTPParser()
  /// The deadline for the request; nil once it has arrived or was rejected.
  private var timer: LoopTimer?

  /// Returns nil if neither protocol begins with these bytes.
  init?(_ connection: StreamConnection, firstBytes: Bytes, of replica: any OperatorReplicaAccess) {
    let isJSON = firstBytes.first { $0 > 0x20 } == UInt8(ascii: "{")
    guard isJSON || HTTPParser.speaksHTTP(firstBytes) != false else { return nil }
    (self.connection, self.replica, self.isJSON) = (connection, replica, isJSON)
    isHead = HTTPParser.beginsHeadRequest(firstBytes[...])
    timer = connection.loop.schedule(after: Self.millisecondsMax) { [weak self] in
      let reason = "the request did not arrive whole within \(Self.millisecondsMax) milliseconds"
      self?.connection.noteDrop(.slowRequest)
      self?.refuse(RequestRefusal(.deadline, reason), or: HTTPResponse(.timeout, reason))
    }
  }

  private var userPermissions: OperatorPermissions {
    guard replica.isProtected else { return .managing }
    return connection.certificate.map { $0.isForNodes ? .managing : .watching } ?? .probing
  }

  /// Returns why the client isn't served; nil if its ``userPermissions`` decide. With a key, no address replaces a certificate.
  private func refusalOfAddress() -> String? {
    replica.isProtected ? nil : replica.clientTrust.refuseIfStranger(connection)
  }

  func received(_ bytes: Bytes, on connection: StreamConnection) {
    guard timer != nil else { return }
    if isJSON { receive(json: bytes) } else { receive(http: bytes) }
  }

  private func receive(json bytes: Bytes) {
    do throws(JSONError) { _ = try json.parse(bytes) } catch {
      connection.noteDrop(.protocolError)
      return finish(RequestRefusal(error).line)
    }
    guard json.isComplete else { return }
    endReceiving()
    do throws(RequestRefusal) {
      let request = try OperatorRequest(json.takeDocument())
      if let advice = refusalOfAddress() { throw request.refusal(.forbidden, advice) }
      try request.carryOut(on: replica, with: userPermissions, from: connection.remoteAddress) {
        [weak self] in
        self?.finish($0)
      }
    } catch {
      finish(error.line)
    }
  }

  private func receive(http bytes: Bytes) {
    http.append(bytes)
    do throws(HTTPRequestError) {
      guard let request = try http.next() else { return }
      endReceiving()
      func send(_ response: HTTPResponse) {
        finish(response, isHead: request.isHead)
      }
      guard !replica.answerWithoutLogin(request, then: send) else { return }
      guard userPermissions >= .watching else {
        return send(
          HTTPResponse(.forbidden, "this needs a client certificate of the cluster; see raftnode key client"))
      }
      if let advice = refusalOfAddress() { return send(HTTPResponse(.forbidden, advice)) }
      guard replica.isProtected || replica.isAddressed(by: request) else {
        return send(HTTPResponse(.forbidden, HTTPResponse.foreignHost))
      }
      send(replica.page(at: request.path, withNames: userPermissions == .managing))
    } catch {
      connection.noteDrop(.protocolError)
      finish(HTTPResponse(error.status, error.reason), isHead: http.isInHeadRequest)
    }
  }

  func inputEnded(on connection: StreamConnection) {
    guard timer != nil else { return }
    let reason = "the connection was closed in the middle of a request"
    refuse(RequestRefusal(.incomplete, reason), or: HTTPResponse(.badRequest, reason))
  }

  func giveWay(on connection: StreamConnection) { turnAway(.tooManyClients) }
  func refusePlainText(on connection: StreamConnection) { turnAway(.plainText) }
  func closed(_ connection: StreamConnection, reason: String) { endReceiving() }

  private func turnAway(_ refusal: ClientRefusalReason) {
    // A refusal would claim that a request which is already running has no effect.
    guard timer != nil else { return connection.close(refusal.reason) }
    refuse(RequestRefusal(closing: refusal), or: HTTPResponse(closing: refusal))
  }

  private func refuse(_ refusal: RequestRefusal, or response: HTTPResponse) {
    isJSON ? finish(refusal.line) : finish(response, isHead: isHead || http.isInHeadRequest)
  }

  private func finish(_ response: HTTPResponse, isHead: Bool) {
    let date = HTTPDate(milliseconds: connection.loop.wallMilliseconds)
    finish(response.encoded(withoutBody: isHead, isLast: true, date: date))
  }

  private func finish(_ reply: Bytes) {
    endReceiving()
    connection.write(reply)
    connection.closeAfterFlush()
  }

  private func endReceiving() { timer.take()?.cancel() }
}
