import RaftCore
import RaftTransport

extension FrameKind {
  /// The client behind a notable change: a revision and an address. With revision 0, the text is a change of members.
  static let author = FrameKind(rawValue: 31)
}

/// Joins notable changes with the addresses of their clients.
///
/// Every node learns of a change and its user by applying it. Only the client's node knows the address, and sends it
/// to the others, which may get it before or after the change. Counter-example to having addresses in entries: any
/// script may flush, so every script would have to carry one.
struct AuditEventAddressJoiner {
  /// The time for which a change waits for its address, in milliseconds.
  static let patience: UInt64 = 1_000
  /// The maximum number of changes of one kind between two calls of ``advance(to:)``. A loop of flushes must neither
  /// fill a disk nor hide a change of users.
  static let changesMax = 50
  private static let addressesMax = 256

  private var waiting: [(change: AuditEvent, since: UInt64)] = []
  /// The latest changes that were logged without an address. If it still comes, they are logged again.
  private var overdue: [AuditEvent] = []
  private var addresses: [(revision: UInt64, address: String)] = []
  private var counts = AuditEvent.Kind.allCases.map { _ in 0 }
  /// The keys of the last flush that was exempt from the limit. The next one needs over twice as many.
  private var mostKeys = 0

  var isWaiting: Bool { !waiting.isEmpty }

  /// Takes a change that the node has applied. Returns its entry if the address is known already.
  mutating func add(_ change: AuditEvent, at now: UInt64) -> [RecentEventJournal.Entry] {
    // Counter-example to a plain limit: tests flush their empty database all the time, and hide a FLUSHALL.
    if change.keys - mostKeys > mostKeys {
      mostKeys = change.keys
    } else {
      counts[change.kind.rawValue] += 1
      guard counts[change.kind.rawValue] <= Self.changesMax else { return [] }
    }
    let address = addresses.last { $0.revision == change.revision }?.address
    guard address == nil, change.kind != .members else {
      return [RecentEventJournal.Entry(change, from: address)]
    }
    waiting.append((change, now))
    return []
  }

  /// Returns the entries of the changes that have waited for this address.
  mutating func resolve(_ revision: UInt64, from address: String) -> [RecentEventJournal.Entry] {
    if let place = waiting.firstIndex(where: { $0.change.revision == revision }) {
      return [RecentEventJournal.Entry(waiting.remove(at: place).change, from: address)]
    }
    guard let place = overdue.firstIndex(where: { $0.revision == revision }) else { return [] }
    return [RecentEventJournal.Entry(overdue.remove(at: place), from: address)]
  }

  /// Keeps an address for a change that the node may not have applied yet.
  mutating func expect(_ revision: UInt64, from address: String) {
    if addresses.count == Self.addressesMax { addresses.removeFirst() }
    addresses.append((revision, address))
  }

  /// Returns the changes that have waited long enough, and the number of those that exceeded the limit.
  mutating func advance(to now: UInt64) -> (entries: [RecentEventJournal.Entry], omitted: Int) {
    let entries = waiting.prefix { $0.since + Self.patience <= now }.map {
      RecentEventJournal.Entry($0.change, from: nil)
    }
    overdue += waiting.prefix(entries.count).map(\.change)
    overdue.removeFirst(max(overdue.count - Self.changesMax, 0))
    waiting.removeFirst(entries.count)
    mostKeys = 0
    var omitted = 0
    for kind in counts.indices { omitted += max(exchange(&counts[kind], with: 0) - Self.changesMax, 0) }
    return (entries, omitted)
  }
}
