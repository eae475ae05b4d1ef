import RaftCore
import RaftJSON

extension OperatorReplicaAccess {
  /// Answers a request for a page if no permissions matter: a health probe, a wrong method, or a request of another site.
  /// Returns false for any other.
  package func answerWithoutLogin(_ request: HTTPRequest, then send: @escaping (HTTPResponse) -> Void) -> Bool
  {
    switch request.path {
    case _ where request.method == nil: send(HTTPResponse(.notImplemented, "there is no such method"))
    // OPTIONS counts as GET, because HAProxy checks servers with it.
    case _ where request.method?.isSafe != true:
      send(HTTPResponse(.badMethod, "this path can only be read").adding("Allow", "GET, HEAD, OPTIONS"))
    // The node is alive if it can answer at all. Counter-example to requiring a leader: in a cluster without
    // one, all nodes are restarted again and again, and never elect one.
    case "/livez": send(HTTPResponse(.ok, "ok"))
    case "/readyz": answerReadiness(then: send)
    default:
      guard let reason = request.crossSiteRefusal(allowsLinks: true) else { return false }
      send(HTTPResponse(.forbidden, reason))
    }
    return true
  }

  /// Returns whether a request names the node as no web site can. Only such a request is served without a password or a certificate.
  package func isAddressed(by request: HTTPRequest) -> Bool { request.isAddressed(toOneOf: knownAddresses) }

  private var knownAddresses: [String] {
    let status = currentStatus
    return status.members.flatMap { [$0.address, $0.clientAddress ?? $0.address] } + [status.address]
  }

  private func answerReadiness(then send: @escaping (HTTPResponse) -> Void) {
    if let reason = unreadyReason { return send(HTTPResponse(.unavailable, reason)) }
    // Only a read shows how far the leader is ahead. Counter-example to going by the own commit index: a node restarts
    // 60 MB behind on a slow link, and has applied all that it knows to be committed.
    whenCurrent(within: 900) { result in
      guard case .failure(let error) = result else { return send(HTTPResponse(.ok, "ok")) }
      send(HTTPResponse(.unavailable, "the node can't answer a read now: \(error.reason.explanation)"))
    }
  }

  /// Returns a page for a client that may see the state of the cluster.
  ///
  /// - Parameters:
  ///   - withNames: Whether events may name clients.
  ///   - clients: Writes the metrics of a server's clients; nil if only the program calls the replica.
  package func page(
    at path: String, withNames: Bool = false, clients: ((inout PrometheusText) -> Void)? = nil
  )
    -> HTTPResponse
  {
    switch path {
    case "/":
      var response = HTTPResponse(.ok, type: "text/html; charset=utf-8", body: StatusPage.html)
      response.policy = StatusPage.policy
      return response
    case "/charts": return HTTPResponse(charts)
    case "/activity": return HTTPResponse(JSONValue(activityFields(withNames: withNames)))
    case "/health":
      let reason = unreadyReason
      var writer = JSONWriter()
      writer.object {
        $0.field("ready", reason == nil)
        $0.field("reason", reason.json)
        $0.field("status", currentStatus.json)
        $0.field("backup") { $0.write(latestBackups.map(report(of:))) }
        $0.field("verdict", verdict.json)
      }
      writer.write(raw: "\n")
      return HTTPResponse(
        reason == nil ? .ok : .unavailable, type: "application/json", body: writer.bytes)
    case "/metrics":
      var metrics = metricsText(clients: clients)
      // Not for swift-metrics, where another package may report these names.
      if clients == nil { metrics.writeOwnProcess() }
      return HTTPResponse(
        .ok, type: "text/plain; version=0.0.4; charset=utf-8",
        body: Bytes(metrics.text.utf8))
    default: return HTTPResponse(.notFound, "the paths are /, /health, /livez, /metrics and /readyz")
    }
  }

  /// Returns the content of `/metrics`.
  package func metricsText(clients: ((inout PrometheusText) -> Void)? = nil) -> PrometheusText {
    let (status, metrics) = (currentStatus, currentMetrics)
    var text = PrometheusText()
    text.write(status, clusterName: clusterName)
    if let checks = status.checks { text.write(checks) }
    text.write(metrics)
    text.write(memoryUsage)
    text.write(waits: admission.figures)
    text.write(problems: verdict.problems)
    if let backups = latestBackups { text.write(report(of: backups)) }
    if let clients { clients(&text) } else { text.write(callsOf: metrics) }
    return text
  }
}
