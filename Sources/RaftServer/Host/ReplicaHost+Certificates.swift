import RaftTransport

// The renewal of this node's certificate, and the problems with it.

extension ReplicaHost {
  /// Switches to new certificates.
  ///
  /// Counter-example to only offering them: a program gives all its replicas a new key because the old one has leaked,
  /// and each of them keeps the old one for the sake of the others.
  func protect(by security: TransportSecurity) {
    certificates = CertificateKeeper(security, of: transport, at: (try? Endpoint(identity.address))?.host)
  }

  private var problemOfExpiry: Problem? {
    guard transport.isProtected else { return nil }
    let now = Int64(loop.wallMilliseconds / 1_000)
    guard let ending = transport.certificateEndings.first(where: { $0.seconds.contains(now) }) else {
      return nil
    }
    let isOwn = ending.certificate === transport.certificate
    let left = Prose.time(UInt64(ending.seconds.upperBound - now) * 1_000)
    return Problem(
      .certificateExpiring, at: address,
      "The \(isOwn ? "certificate" : "authority '\(ending.certificate.commonName)'") of \(address) expires in \(left).",
      advice: isOwn
        ? "Replace its file before others reject the node; it needs no restart."
        : "Move all nodes and clients to a new authority, and remove this one. For a --key, see raftnode key renew --help."
    )
  }

  func problemsOfCertificates(at address: String) -> [Problem] {
    var problems = problemOfExpiry.map { [$0] } ?? []
    if let fault = certificates?.fault {
      problems.append(
        Problem(
          .certificateInvalid, at: address, "Other nodes reject new connections with \(address): \(fault).",
          advice:
            "If its clock is wrong, set it. Otherwise, replace its certificate or key; it needs no restart."))
    }
    if let rejection = certificates?.rejection {
      problems.append(
        Problem(
          .certificateRejected, at: address,
          "\(address) keeps its former certificate, because the new one is unusable: \(rejection).",
          advice: "Correct its files. Until then, it also keeps its former authorities and revocations."))
    }
    return problems
  }
}
