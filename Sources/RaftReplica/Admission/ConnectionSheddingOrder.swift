/// The order in which a node closes connections when its clients hold memory that it needs. It has no I/O.
///
/// Stalled clients go first, and then the largest of the address that holds the most. Otherwise, abandoned requests could fill
/// the memory while each active client is closed as the largest, or many small connections of one address could displace the
/// only connection of another.
package struct ConnectionSheddingOrder<Client>: Sequence, IteratorProtocol {
  /// The reason to close connections. The worse it is, the more clients are at risk.
  package enum MemoryPressure: Hashable, Sendable {
    /// A request or a read waits for memory. Only stalled clients go.
    case workWaits
    /// A committed command has waited long. Only clients go that can be told why.
    case commandWaits
    /// The clients hold so many bytes more than they may. Stalled ones go first only if that is enough.
    case beyondLimit(bytes: Int)
    /// The process is about to exceed its limit, so stalling makes no difference.
    case exhausted
  }

  package struct Candidate {
    let client: Client
    let address: UInt64
    /// The memory that closing the connection would free.
    let bytes: Int
    let isStalled: Bool
    let canReceiveReason: Bool

    package init(_ client: Client, address: UInt64, bytes: Int, isStalled: Bool, canReceiveReason: Bool) {
      (self.client, self.address, self.bytes) = (client, address, bytes)
      (self.isStalled, self.canReceiveReason) = (isStalled, canReceiveReason)
    }
  }

  /// The clients that go first, and the others by their address. The largest of each list is its last.
  private var stalled: [Candidate] = []
  private var addresses: [(id: UInt64, bytes: Int, candidates: [Candidate])] = []

  /// - Parameter candidates: The clients. Of two that are alike, the later one goes first.
  package init(_ candidates: [Candidate], in shortage: MemoryPressure) {
    var others = candidates.filter { $0.bytes > 0 }.sorted { $0.bytes < $1.bytes }
    switch shortage {
    case .workWaits: (stalled, others) = (others.filter(\.isStalled), [])
    case .commandWaits: others.removeAll { !$0.canReceiveReason }
    case .beyondLimit(let bytes) where others.reduce(0, { $0 + ($1.isStalled ? $1.bytes : 0) }) >= bytes:
      (stalled, others) = (others.filter(\.isStalled), others.filter { !$0.isStalled })
    case .beyondLimit, .exhausted: break
    }
    for candidate in others.sorted(by: { $0.address < $1.address }) {
      if addresses.last?.id != candidate.address { addresses.append((candidate.address, 0, [])) }
      addresses[addresses.count - 1].bytes += candidate.bytes
      addresses[addresses.count - 1].candidates.append(candidate)
    }
  }

  package mutating func next() -> Client? {
    if let candidate = stalled.popLast() { return candidate.client }
    let largest = addresses.indices.max {
      (addresses[$0].bytes, addresses[$0].id) < (addresses[$1].bytes, addresses[$1].id)
    }
    guard let largest, let candidate = addresses[largest].candidates.popLast() else { return nil }
    addresses[largest].bytes -= candidate.bytes
    return candidate.client
  }
}
