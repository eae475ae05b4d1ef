import RaftTransport

// The renewal of this node's certificate, and the problems with it.

extension ReplicaHost {
  /// Switches to new certificates, unless others would reject them.
  func protect(by security: TransportSecurity) {
    if let certificates {
      certificates.offer(security)
    } else {
      let host = (try? Endpoint(identity.address))?.host
      certificates = CertificateKeeper(security, of: transport, at: host)
    }
  }

  func problemsOfCertificates(at address: String) -> [Problem] {
    var problems: [Problem] = []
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
