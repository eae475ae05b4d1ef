import RaftTransport

/// Renews this node's certificate, and finds the problems with it.
final class CertificateMonitor {
  /// It is nil without encryption.
  private var keeper: CertificateRenewer?
  private let context: HostComponentContext

  init(_ context: HostComponentContext) {
    self.context = context
  }

  /// Switches to new certificates.
  ///
  /// The switch is unconditional. Otherwise, if a program replaced a leaked key in all its replicas, each of them would
  /// keep the old key for the sake of the others.
  func protect(by security: TransportSecurity) {
    keeper = CertificateRenewer(
      security, of: context.transport, at: (try? Endpoint(context.identity.address))?.host)
  }

  /// Switches to new certificates if they are usable, or records that they can't be read. Returns the reason if the former
  /// ones stay.
  func offer(_ security: Result<TransportSecurity, TLSError>) -> String? {
    switch security {
    case .success(let security): keeper?.offer(security)
    case .failure(let error): keeper?.reject(because: error.description)
    }
    return keeper?.rejection
  }

  /// Checks the certificates again. Call this once a second.
  func check() { keeper?.look() }

  private var expiryProblem: Problem? {
    let address = context.address
    guard context.transport.isProtected else { return nil }
    let now = Int64(context.loop.wallMilliseconds / 1_000)
    guard let ending = context.transport.certificateEndings.first(where: { $0.seconds.contains(now) }) else {
      return nil
    }
    let isOwn = ending.certificate === context.transport.certificate
    let left = TextFormatting.time(UInt64(ending.seconds.upperBound - now) * 1_000)
    return Problem(
      .certificateExpiring, at: address,
      "The \(isOwn ? "certificate" : "authority '\(ending.certificate.commonName)'") of \(address) expires in \(left).",
      advice: isOwn
        ? "Replace its file before others reject the node; it needs no restart."
        : "Move all nodes and clients to a new authority, and remove this one. For a --key, see raftnode key renew --help."
    )
  }

  /// The problem with the certificate that clients get instead of the node's own.
  private var problemOfClients: Problem? {
    guard let shown = context.transport.certificateForClients else { return nil }
    let (address, advice) = (context.address, "Replace the file of --certificate; the node needs no restart.")
    if let fault = shown.fault {
      return Problem(
        .certificateInvalid, at: address, "Clients reject new connections with \(address): \(fault).",
        advice: advice)
    }
    let now = Int64(context.loop.wallMilliseconds / 1_000)
    guard let seconds = shown.certificate.finalSeconds, seconds.contains(now) else { return nil }
    let left = TextFormatting.time(UInt64(seconds.upperBound - now) * 1_000)
    return Problem(
      .certificateExpiring, at: address, "The certificate for the clients of \(address) expires in \(left).",
      advice: advice)
  }

  func problems(at address: String) -> [Problem] {
    var problems = expiryProblem.map { [$0] } ?? []
    if let fault = keeper?.fault {
      problems.append(
        Problem(
          .certificateInvalid, at: address, "Other nodes reject new connections with \(address): \(fault).",
          advice:
            "If its clock is wrong, set it. Otherwise, replace its certificate or key; it needs no restart."))
    }
    if let rejection = keeper?.rejection {
      problems.append(
        Problem(
          .certificateRejected, at: address,
          "\(address) keeps its former certificate, because the new one is unusable: \(rejection).",
          advice: "Correct its files. Until then, it also keeps its former authorities and revocations."))
    }
    if let problem = problemOfClients, !problems.contains(where: { $0.kind == problem.kind }) {
      problems.append(problem)
    }
    return problems
  }
}
