import RaftCOpenSSL
import RaftCore
import RaftText

/// The SHA-256 digest, as computed by OpenSSL.
package enum SHA256Digest {
  package static let bytes = 32
  /// The digest of no bytes.
  package static let ofNothing = hexadecimal(of: [])

  package static func of(_ content: Bytes) -> Bytes { content.withUnsafeBytes { of($0) } }

  private static func of(_ content: UnsafeRawBufferPointer) -> Bytes {
    var digest = Bytes(repeating: 0, count: bytes)
    EVP_Digest(content.baseAddress, content.count, &digest, nil, EVP_sha256(), nil)
    return digest
  }

  package static func hexadecimal(of content: Bytes) -> String { of(content).hexadecimalText }

  package static func hexadecimal(of content: UnsafeRawBufferPointer) -> String {
    of(content).hexadecimalText
  }

  package static func hmac(_ message: Bytes, key: Bytes) -> Bytes {
    var digest = Bytes(repeating: 0, count: bytes)
    _ = HMAC(EVP_sha256(), key, Int32(clamping: key.count), message, message.count, &digest, nil)
    return digest
  }
}

/// The SHA-1 digest, by which Redis clients name scripts.
package enum SHA1Digest {
  package static func of(_ content: Bytes) -> Bytes {
    var digest = Bytes(repeating: 0, count: 20)
    EVP_Digest(content, content.count, &digest, nil, EVP_sha1(), nil)
    return digest
  }
}
