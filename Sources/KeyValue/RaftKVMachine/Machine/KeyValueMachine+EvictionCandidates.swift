import RaftCore

// The queries by which a node chooses keys to evict.

extension KeyValueMachine {
  /// Whether any policy depends on how often keys are used.
  var countsUses: Bool {
    settings.policy.followsFrequency || keyspace.namespaces.summary.directory.followsFrequency
  }

  /// Answers ``InternalOperationCall/victims(bytesMax:)``. The reply is 0 if the data and the ``ReservedRoom`` are small enough. It
  /// frees a hundredth more than needed, so that not every write needs an eviction.
  func eviction(below bytesMax: Int) -> Reply {
    let room = keyspace.reservedRoom
    let excess = dataBytes &+ room.heldBytes(in: bytesMax) &- bytesMax
    guard excess > 0 else { return .integer(0) }
    let bytes = excess &+ room.sharedBytes(in: bytesMax) / 100
    let sweep = EvictionBatch(revision: keyspace.revision, bytes: bytes, victims: [])
    // An eviction without victims sweeps the expiries of flushed keys. That can take long in a large index, so keys go too once
    // writes have to wait.
    if keyspace.rules.ownsGarbage, keyspace.expiries.mayBeStale, excess <= bytesMax / 20 {
      return .bulk(InternalOperationCall.evict(sweep).word)
    }
    let limited = room.holds(in: bytesMax) ? keyspace.namespaces.summary.directory.withLimit : []
    let scopes = evictableScopes(sparing: limited)
    if let reply = eviction(of: bytes, below: bytesMax, from: scopes) { return reply }
    if case let overdrawn = room.overdrawnBytes(in: bytesMax), overdrawn > 0,
      let reply = eviction(
        of: overdrawn + bytesMax / 100, below: bytesMax, from: evictableScopes(sparing: []))
    {
      return reply
    }
    return !scopes.isEmpty && keyspace.hasGarbage ? .bulk(InternalOperationCall.evict(sweep).word) : .null
  }

  /// Returns the reply for the first scope that has victims; nil if none has.
  private func eviction(
    of bytes: Int, below bytesMax: Int, from scopes: [(EvictionNamespaceScope, EvictionPolicy)]
  ) -> Reply? {
    let recency = use.recency
    for (scope, policy) in scopes {
      let ranking = EvictionRanking(policy, recency, in: scope)
      switch victims.choose(freeing: bytes, below: bytesMax, by: ranking, in: keyspace) {
      case .victims(let keys):
        var eviction = EvictionBatch(revision: keyspace.revision, bytes: bytes, victims: [])
        eviction.victims = keys
        return .bulk(InternalOperationCall.evict(eviction).word)
      case .undecided: return InternalOperationCall.undecided
      case .impossible: continue
      }
    }
    return nil
  }

  /// Returns the scopes that may give way to the cluster's limit, the largest first. Each namespace with its own policy is one, and
  /// all others together are one.
  private func evictableScopes(sparing limited: [Bytes]) -> [(EvictionNamespaceScope, EvictionPolicy)] {
    let directory = keyspace.namespaces.summary.directory
    // Nobody can use the keys of a frozen namespace, so they would be the first to go.
    let preserved = Set(keyspace.claims.preservedNames + limited)
    let own = directory.withOwnPolicy.filter { !preserved.contains($0) }.map {
      (EvictionNamespaceScope.namespace($0), directory[$0].policy ?? .noEviction)
    }
    let others = preserved.union(directory.withOwnPolicy).sorted(by: LexicographicMemberOrder.precedes)
    let all = own + [(.all(except: others), settings.policy)]
    return all.filter { $0.1 != .noEviction }.map { (scope: $0, bytes: $0.0.bytes(in: keyspace)) }
      .sorted { $0.bytes > $1.bytes }.map(\.scope)
  }

  /// Answers ``InternalOperationCall/namespaceVictims``.
  func namespaceEviction() -> Reply {
    switch victims.chooseInNamespaces(by: use.recency, in: keyspace) {
    case .victims(let keys):
      .bulk(InternalOperationCall.evictFromNamespaces(NamespaceEviction(victims: keys)).word)
    case .undecided: InternalOperationCall.undecided
    case .impossible: .null
    }
  }
}
