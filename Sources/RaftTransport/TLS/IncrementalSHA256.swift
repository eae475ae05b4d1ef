import RaftCOpenSSL
import RaftCore

/// The SHA-256 digest of bytes that arrive in chunks.
package final class IncrementalSHA256 {
  private let context: OpaquePointer?

  /// Creates the digest of zero bytes.
  package init() {
    context = EVP_MD_CTX_new()
    let isReady = context != nil && EVP_DigestInit_ex(context, EVP_sha256(), nil) == 1
    // Otherwise, all inputs would have the same digest.
    precondition(isReady, "OpenSSL provides SHA-256")
  }

  deinit { EVP_MD_CTX_free(context) }

  /// Adds the next bytes.
  package func add(_ bytes: Bytes) { EVP_DigestUpdate(context, bytes, bytes.count) }

  /// Returns the digest of everything added, and starts over.
  package func finish() -> Bytes {
    var digest = Bytes(repeating: 0, count: 32)
    EVP_DigestFinal_ex(context, &digest, nil)
    EVP_DigestInit_ex(context, nil, nil)
    return digest
  }
}
