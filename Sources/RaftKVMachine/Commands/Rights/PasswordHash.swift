import RaftCore
import RaftDigest

/// A password in its stored form, which is a salt and the scrypt digest of the password's SHA-256 digest.
///
/// The inner digest supports the `#` rules of Redis, which identify a password by it.
struct PasswordHash: Hashable, Sendable {
  static let saltBytes = 16

  let salt: Bytes
  let digest: Bytes

  /// Reads the salt and the digest, in this order.
  init?(_ bytes: Bytes) {
    guard bytes.count == Self.saltBytes + SHA256Digest.bytes else { return nil }
    salt = Bytes(bytes.prefix(Self.saltBytes))
    digest = Bytes(bytes.dropFirst(Self.saltBytes))
  }

  /// The salt and the digest, in this order.
  var bytes: Bytes { salt + digest }
}
