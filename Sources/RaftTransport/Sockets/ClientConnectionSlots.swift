/// The client connections, grouped by origin. This type also chooses the connection to close when a new one
/// needs its place.
///
/// Counter-example to rejecting every new client when all places are taken: ten thousand idle connections
/// from one machine keep everyone else out for as long as they like.
struct ClientConnectionSlots {
  private struct AddressConnections {
    var links: [AcceptedConnection] = []
    /// The position at which the next search for an idle connection begins.
    var next = 0
  }

  private var origins: [UInt64: AddressConnections] = [:]
  private(set) var count = 0

  /// The maximum number of connections to examine when looking for one that has been idle for long. If there
  /// are more, the result may not be the one that was idle longest.
  private static let looksMax = 64

  mutating func insert(_ link: AcceptedConnection) {
    link.place = origins[link.connection.origin]?.links.count ?? 0
    origins[link.connection.origin, default: AddressConnections()].links.append(link)
    count += 1
  }

  mutating func remove(_ link: AcceptedConnection) {
    let id = link.connection.origin
    guard let last = origins[id]?.links.popLast() else { return }
    count -= 1
    // The last one takes its place.
    if last !== link {
      origins[id]?.links[link.place] = last
      last.place = link.place
    }
    if origins[id]?.links.isEmpty ?? false { origins[id] = nil }
  }

  /// Returns a connection that has been idle for long, from the origin with the most connections. Returns nil
  /// if no origin has more than that of the new client.
  mutating func longestIdle(for newcomer: UInt64) -> AcceptedConnection? {
    guard
      let most = origins.max(by: { ($0.value.links.count, $0.key) < ($1.value.links.count, $1.key) }),
      most.value.links.count > origins[newcomer]?.links.count ?? 0
    else { return nil }
    let links = most.value.links
    let looks = min(links.count, Self.looksMax)
    let candidates = (0..<looks).map { links[(most.value.next + $0) % links.count] }
    origins[most.key]?.next = (most.value.next + looks) % links.count
    return candidates.min { $0.connection.lastInput < $1.connection.lastInput }
  }
}
