import RaftReplica
import RaftSystem
import RaftTransport

/// The process that holds a lock, as it describes itself.
package struct LockHolder: Hashable, Sendable, CustomStringConvertible {
  /// The value of the lock's key.
  fileprivate let id: UInt64
  package let process: Int
  /// The time at which it acquired the lock, in seconds since 1970 by its own clock.
  package let since: Int
  package let host: String

  private static var now: Int { Int(SystemClock.microseconds(CLOCK_REALTIME) / 1_000_000) }

  /// Describes this process. A simulation must not depend on it.
  init(_ id: UInt64, on loop: EventLoop) {
    self.id = id
    (process, since, host) =
      loop.world == nil ? (Int(getpid()), Self.now, LocalHost.name) : (1, 0, "simulated")
  }

  /// The stored form.
  var text: String { "id=\(id) pid=\(process) since=\(since) host=\(host)" }

  fileprivate init?(text: String) {
    let values = text.split(separator: " ", maxSplits: 3).map { $0.drop { $0 != "=" }.dropFirst() }
    guard values.count == 4, let id = UInt64(values[0]), let process = Int(values[1]),
      let since = UInt32(values[2])
    else { return nil }
    (self.id, self.process, self.since, host) = (id, process, Int(since), String(values[3]))
  }

  package var description: String {
    "process \(process) on \(host.debugDescription), for \(max(Self.now - since, 0)) s"
  }
}

/// The holder and the waiters of a lock, at one moment.
package struct LockHolderAndWaiters: Sendable {
  struct Waiter: Sendable {
    let key: String
    /// The version with which it first joined the queue.
    let ticket: UInt64
  }

  package private(set) var isHeld = false
  /// Nil if the holder hasn't described itself, as no client before version 0.7 does.
  package private(set) var holder: LockHolder?
  /// The waiters, in their order.
  private(set) var waiters: [Waiter] = []
  /// The version of that moment.
  let version: UInt64

  package var waiterCount: Int { waiters.count }

  package init(of name: String, in store: KeyValueStore, timeout: Duration? = nil) async throws(KeyValueError)
  {
    var pages = store.pages(prefix: LockKeys.prefix(name), hasValues: true, timeout: timeout)
    pages.includesLocks = true
    var items: [NodeResponseMessage] = []
    do { while let item = try await pages.next() { items.append(item) } } catch { throw error.about(name) }
    guard let version = pages.firstVersion else { throw .unreadable }
    self.version = version
    var id: UInt64?
    for item in items {
      guard let key = item["key"]?.string else { continue }
      if key == LockKeys.lock(name) {
        (isHeld, id) = (item.document["value"]?.kind != .null, item["value"]?.integer())
      } else if key == LockKeys.holder(name) {
        holder = item["value"]?.string.flatMap { LockHolder(text: $0) }
      } else if LockKeys.isWaiter(key, of: name), let ticket = item["value"]?.integer() {
        waiters.append(Waiter(key: key, ticket: ticket == 0 ? item["version"]?.integer() ?? 0 : ticket))
      }
    }
    // The description outlives a lock that somebody has deleted.
    if holder?.id != id { holder = nil }
    waiters.sort { $0.ticket < $1.ticket }
  }
}
