import RaftCore
import RaftTransport
import RaftTwin

/// The encryption of a connection. It tests the input from clients that connect to a node, and the answers to
/// a node that dials.
///
/// OpenSSL draws its own random numbers, so a failing block may need several runs to fail again.
struct TLSFuzzTarget: FuzzTarget {
  private static let key = try? ClusterKey()
  private static let context = try? key?.context(hosts: ["10.0.0.1"])

  mutating func take(_ pieces: [Bytes]) throws(FuzzFailure) {
    guard let context = Self.context else { throw FuzzFailure(reason: "there is no key") }
    // The sixth byte of a server's first record identifies it.
    let isAnswer = pieces.joined().dropFirst(5).first == 2
    let session = TLSSession(context, isAnswer ? .dialing(host: "10.0.0.1") : .accepting)
    if isAnswer { session.shakeHands() }
    var sent = session.takeOutput().count
    for piece in pieces {
      piece.withUnsafeBytes { session.feed($0) }
      session.shakeHands()
      sent += session.takeOutput().count
    }
    // No recorded or invented input may complete a handshake.
    guard !session.isEstablished, session.certificate == nil else {
      throw FuzzFailure(reason: "it trusts a stranger")
    }
    let read = pieces.flatMap { piece in piece.withUnsafeBytes { session.read($0) } }
    guard read.isEmpty, session.write([1]).isEmpty else {
      throw FuzzFailure(reason: "it carries data before the handshake has ended")
    }
    guard sent < 64 << 10 else { throw FuzzFailure(reason: "it answers with \(sent) bytes") }
  }
}

// MARK: - Initial inputs

extension TLSFuzzTarget {
  /// Handshakes of TLS 1.3 and 1.2. In version 1.2, certificates arrive unencrypted.
  static var ownSeeds: [Bytes] {
    guard let key, let context else { return [] }
    let hello = hello(of: context)
    // This extension lists the versions that a client supports.
    let older = replacing([0, 43, 0, 5, 4, 3, 4], by: [0, 43, 0, 5, 4, 3, 3], in: hello)
    var seeds = [hello, older]
    for issued in [
      try? key.issue(nodeAt: ["10.0.0.1", "node.example"], days: 1), try? key.issue(client: "app", days: 1),
      try? ClusterKey().issue(nodeAt: ["10.0.0.1"], days: 1), [],
    ] {
      guard let issued else { continue }
      seeds.append(older + answer(showing: issued))
      guard let other = try? TLSContext(certificate: issued, authority: key.authorities) else { continue }
      seeds += [hello, older].map { hello in
        let session = TLSSession(other, .accepting)
        hello.withUnsafeBytes { session.feed($0) }
        session.shakeHands()
        // A client that supports TLS 1.3 ends the handshake if it finds this mark.
        return replacing(Bytes("DOWNGRD".utf8), by: Bytes("upgrade".utf8), in: session.takeOutput())
      }
    }
    return seeds
  }

  private static func hello(of context: TLSContext) -> Bytes {
    let session = TLSSession(context, .dialing(host: nil))
    session.shakeHands()
    return session.takeOutput()
  }

  private static func replacing(_ part: Bytes, by other: Bytes, in bytes: Bytes) -> Bytes {
    var bytes = bytes
    if let place = bytes.firstRange(of: part) { bytes.replaceSubrange(place, with: other) }
    return bytes
  }

  /// Returns the second part of a client's TLS 1.2 handshake, with the certificates from a text.
  private static func answer(showing text: Bytes) -> Bytes {
    let certificates = sized(3, certificates(in: text).flatMap { sized(3, $0) })
    let signature = [4, 3] + sized(2, [0x30, 6, 2, 1, 1, 2, 1, 1])
    return message(11, certificates) + message(16, sized(1, Bytes(repeating: 9, count: 32)))
      + (text.isEmpty ? [] : message(15, signature)) + [20, 3, 3, 0, 1, 1]
      + [22, 3, 3] + sized(2, Bytes(repeating: 7, count: 40))
  }

  /// Returns one handshake message in its own record.
  private static func message(_ kind: UInt8, _ body: Bytes) -> Bytes {
    [22, 3, 3] + sized(2, [kind] + sized(3, body))
  }

  /// Returns the bytes, preceded by their length in `width` bytes.
  private static func sized(_ width: Int, _ bytes: Bytes) -> Bytes {
    (0..<width).reversed().map { UInt8(truncatingIfNeeded: bytes.count >> (8 * $0)) } + bytes
  }

  private static func certificates(in text: Bytes) -> [Bytes] {
    let lines = String(decoding: text, as: UTF8.self).split(separator: "\n")
    return lines.split { $0.hasPrefix("-----") }.enumerated().compactMap { number, lines in
      // The first part is the private key.
      number == 0 ? nil : decoded(lines.joined())
    }
  }

  /// Decodes base64.
  private static func decoded(_ text: String) -> Bytes {
    let digits = Bytes("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/".utf8)
    var (bytes, held, bits) = (Bytes(), 0, 0)
    for digit in text.utf8 {
      guard let value = digits.firstIndex(of: digit) else { break }
      (held, bits) = ((held << 6 | value) & 0xFFFF, bits + 6)
      guard bits >= 8 else { continue }
      bits -= 8
      bytes.append(UInt8(truncatingIfNeeded: held >> bits))
    }
    return bytes
  }
}
