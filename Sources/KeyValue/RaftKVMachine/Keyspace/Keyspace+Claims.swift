import RaftCore

// A closed namespace gives an error to whatever would read or change it. Otherwise, it would look empty, and take writes that its
// owner never sees.

extension Keyspace {
  mutating func loadClaims() {
    claims =
      backend.get(StoredSettings.claimsKey).flatMap { try? NamespaceClaims(decoding: $0) }
      ?? NamespaceClaims()
    hasClaims = !claims.isEmpty
  }

  mutating func store(_ changed: NamespaceClaims) {
    guard changed != claims else { return }
    (claims, hasClaims) = (changed, !changed.isEmpty)
    backend.put(changed.encoded(), for: StoredSettings.claimsKey)
  }

  /// Returns the error for a transaction that watches a key of a closed namespace. If it merely failed, its client would repeat it for ever.
  @inline(never)
  func closure(of watched: [WatchedKey]) -> CommandError? {
    watched.lazy.compactMap { claims.refusal(of: $0.namespace) }.first
  }

}
