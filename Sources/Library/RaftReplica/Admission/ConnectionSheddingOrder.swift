/// The order in which a node closes connections when its clients hold memory that it needs. It has no I/O.
///
/// Stalled clients go first. Then, of the tenant that holds the most, the largest client of the address that holds the most goes.
/// Otherwise, abandoned requests could fill the memory while each active client is closed as the largest, or many small
/// connections of one tenant or address could displace the only connection of another.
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
    let tenant: UInt64
    let address: UInt64
    /// The memory that closing the connection would free.
    let bytes: Int
    let isStalled: Bool
    let canReceiveReason: Bool

    package init(
      _ client: Client, tenant: UInt64 = 0, address: UInt64, bytes: Int, isStalled: Bool,
      canReceiveReason: Bool
    ) {
      (self.client, self.tenant, self.address, self.bytes) = (client, tenant, address, bytes)
      (self.isStalled, self.canReceiveReason) = (isStalled, canReceiveReason)
    }
  }

  /// The clients that go first, and the others by their tenant and address. The largest of each list is its last.
  private var stalled: [Candidate] = []
  private var addresses: [(tenant: UInt64, id: UInt64, bytes: Int, candidates: [Candidate])] = []
  private var tenantBytes: [UInt64: Int] = [:]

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
    for candidate in others.sorted(by: { ($0.tenant, $0.address) < ($1.tenant, $1.address) }) {
      if addresses.last?.tenant != candidate.tenant || addresses.last?.id != candidate.address {
        addresses.append((candidate.tenant, candidate.address, 0, []))
      }
      tenantBytes[candidate.tenant, default: 0] += candidate.bytes
      addresses[addresses.count - 1].bytes += candidate.bytes
      addresses[addresses.count - 1].candidates.append(candidate)
    }
  }

  package mutating func next() -> Client? {
    if let candidate = stalled.popLast() { return candidate.client }
    let ranks = addresses.map { (tenantBytes[$0.tenant] ?? 0, $0.bytes, $0.id) }
    let largest = ranks.indices.max { ranks[$0] < ranks[$1] }
    guard let largest, let candidate = addresses[largest].candidates.popLast() else { return nil }
    addresses[largest].bytes -= candidate.bytes
    tenantBytes[candidate.tenant]? -= candidate.bytes
    return candidate.client
  }
}
