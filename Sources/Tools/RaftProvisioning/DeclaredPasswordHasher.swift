import RaftCore
import RaftKVMachine
import RaftKVSupport
import RaftProcess

/// Computes each slow hash of a declared password once, and keeps it only in memory.
///
/// It hashes one password at a time, on another thread than logins do, so that neither waits for the other.
actor DeclaredPasswordHasher {
  /// Returns the digest of a secret; nil if there isn't enough memory.
  typealias Function = @Sendable (_ secret: Bytes, _ salt: Bytes) -> Bytes?

  private let function: Function
  /// The digests by secret and salt.
  private var digests: [Bytes: [Bytes: Bytes]] = [:]

  init(_ function: @escaping Function = { PasswordHashing.scrypt($0, salt: $1) }) { self.function = function }

  func digest(of secret: Bytes, salt: Bytes) async throws -> Bytes {
    if let known = digests[secret]?[salt] { return known }
    guard let digest = try await BlockingWork.run({ [function] in function(secret, salt) }) else {
      throw CommandError(ACLRuleError.noMemory.text)
    }
    digests[secret, default: [:]][salt] = digest
    return digest
  }

  /// Forgets the digests of all other secrets.
  func keep(_ secrets: Set<Bytes>) { digests = digests.filter { secrets.contains($0.key) } }
}
