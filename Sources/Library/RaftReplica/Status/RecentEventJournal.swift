import Synchronization

/// The latest events and notable changes, for the status page. Any thread may use it.
final class RecentEventJournal: Sendable {
  struct Entry: Hashable, Sendable {
    /// The time in milliseconds since 1970.
    var time: UInt64
    var severity: ReplicaEvent.Severity
    /// The text for every viewer, which names no key, user or client.
    var summary: String
    /// The text for administrators.
    var text: String
    var kind: AuditEvent.Kind?
  }

  /// The number of entries to keep of each kind, so that many flushes don't displace an election.
  static let entriesMax = 50

  private let kept = Mutex<[Entry]>([])

  var entries: [Entry] { kept.withLock { $0 } }

  func add(_ entry: Entry) {
    kept.withLock { entries in
      entries.append(entry)
      if entries.count(where: { $0.kind == entry.kind }) > Self.entriesMax,
        let oldest = entries.firstIndex(where: { $0.kind == entry.kind })
      {
        entries.remove(at: oldest)
      }
    }
  }

  func add(_ event: ReplicaEvent, at time: UInt64) {
    switch event {
    // Strangers can cause the first two at will, and they name addresses of clients.
    case .refused, .violation, .replaying, .roleChanged, .gaveUp: return
    // These repeat for as long as their cause lasts.
    case .absentKept, .joinWaits, .joinRefused, .newcomerRefused, .foundersDiffer, .diskAlmostFull:
      let words = event.description.filter { !$0.isNumber }
      kept.withLock { $0.removeAll { $0.summary.filter { !$0.isNumber } == words } }
    default: break
    }
    let text = String(event.description.unicodeScalars.prefix(1_024))
    add(Entry(time: time, severity: event.severity, summary: text, text: text))
  }

  func add(_ notice: CheckNotice, at time: UInt64) {
    guard notice.kind != .passed else { return }
    add(
      Entry(
        time: time, severity: notice.isError ? .error : .notice,
        summary: "verification: \(notice.kind.rawValue)", text: notice.description))
  }
}

extension RecentEventJournal.Entry {
  init(_ change: AuditEvent, from address: String?) {
    let rest =
      change.kind == .members ? "" : ", address \(address ?? "unknown"), revision \(change.revision)"
    self.init(
      time: change.time, severity: .notice, summary: change.kind.summary, text: change.text + rest,
      kind: change.kind)
  }
}
