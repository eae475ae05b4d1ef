import RaftCore
import RaftDigest

/// A password in its stored form, which is a salt and the scrypt digest of the password's SHA-256 digest.
///
/// The inner digest supports the `#` rules of Redis, which identify a password by it.
package struct PasswordHash: Hashable, Sendable {
  package static let saltBytes = 16

  package let salt: Bytes
  package let digest: Bytes

  /// Reads the salt and the digest, in this order.
  package init?(_ bytes: Bytes) {
    guard bytes.count == Self.saltBytes + SHA256Digest.bytes else { return nil }
    salt = Bytes(bytes.prefix(Self.saltBytes))
    digest = Bytes(bytes.dropFirst(Self.saltBytes))
  }

  /// The salt and the digest, in this order.
  package var bytes: Bytes { salt + digest }
}
