import RaftSystem

// What a node can find out about its own certificate before others see it.

extension TLSContext {
  /// The way to a new certificate from the same key.
  struct RenewedContextFactory: Sendable {
    let issuedAt = TLSContext.now
    let make: @Sendable () -> TLSContext?
  }

  /// The seconds since 1970 on the machine's clock, by which OpenSSL judges certificates.
  static var now: Int64 { Int64(SystemClock.microseconds(CLOCK_REALTIME) / 1_000_000) }

  /// This context, or a new one if its certificate comes from a cluster's key and wasn't issued within the last day.
  ///
  /// Counter-example to counting the time that has passed: a machine boots 60 days back, and its clock is then set. Its
  /// certificate is a minute old, and ended a month ago.
  package var fresh: TLSContext {
    guard let renewal, !(0..<Int64(CertificateTemplate.day)).contains(Self.now - renewal.issuedAt) else {
      return self
    }
    return renewal.make() ?? self
  }

  /// Returns whether this context's authorities have signed the certificate of another one.
  func trusts(_ other: TLSContext) -> Bool {
    other.certificate.map { objection(to: $0, with: other.intermediates) == nil } ?? false
  }

  /// Returns the reason why a node with the same authorities would reject this one; nil if it wouldn't.
  ///
  /// The context shakes hands with itself, so that no rule of a real connection is missed.
  package func fault(asNodeAt host: String?) -> String? {
    guard let certificate else { return "it has no certificate" }
    guard certificate.isForNodes else {
      return "its certificate \(certificate) needs both extended key usages, serverAuth and clientAuth"
    }
    var (speaker, listener) = (TLSSession(self, .dialing(host: host)), TLSSession(self, .accepting))
    while true {
      speaker.shakeHands()
      let output = speaker.takeOutput()
      guard speaker.failure == nil, !output.isEmpty else { break }
      output.withUnsafeBytes { listener.feed($0) }
      swap(&speaker, &listener)
    }
    return speaker.failure?.replacing(
      Self.foreignKeyHint, with: ": a root or intermediate CA certificate is missing")
  }
}
