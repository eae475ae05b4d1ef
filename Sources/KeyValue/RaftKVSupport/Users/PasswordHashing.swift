import RaftCOpenSSL
import RaftCore
import RaftDigest
import RaftKVMachine

/// The digests and random bytes for secrets, in addition to ``SHA256Digest``.
package enum PasswordHashing {
  /// Returns the scrypt digest of a secret. This takes 32 MiB of memory and about a tenth of a second.
  /// Returns nil if there isn't enough memory.
  package static func scrypt(_ secret: Bytes, salt: Bytes) -> Bytes? {
    var digest = Bytes(repeating: 0, count: SHA256Digest.bytes)
    let isDone = secret.withUnsafeBytes { secret in
      EVP_PBE_scrypt(
        secret.baseAddress?.assumingMemoryBound(to: CChar.self), secret.count, salt, salt.count, 1 << 15, 8,
        1,
        64 << 20, &digest, digest.count)
    }
    return isDone == 1 ? digest : nil
  }

  /// Compares two digests in constant time.
  package static func areEqual(_ one: Bytes, _ other: Bytes) -> Bool {
    one.count == other.count && zip(one, other).reduce(0) { $0 | ($1.0 ^ $1.1) } == 0
  }

  /// Returns unpredictable bytes.
  package static func random(_ count: Int) -> Bytes {
    var generator = SystemRandomNumberGenerator()
    return (0..<count).map { _ in UInt8.random(in: .min ... .max, using: &generator) }
  }
}

extension PasswordHash {
  /// Hashes a password, given as its SHA-256 digest. Returns nil if there isn't enough memory.
  package init?(sha256: Bytes, salt: Bytes) {
    guard let digest = PasswordHashing.scrypt(sha256, salt: salt) else { return nil }
    self.init(salt + digest)
  }
}

extension Login {
  /// The owner number of this user's sessions.
  package var owner: UInt64 {
    isAnonymous ? 0 : SHA256Digest.of(user).prefix(8).reduce(0) { $0 << 8 | UInt64($1) } | 1
  }
}
