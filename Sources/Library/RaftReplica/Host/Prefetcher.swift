import RaftCore
import RaftStore
import RaftTransport

/// The state of a replica's reading ahead. Servers look at it for every read, so it isn't behind generic code. Use it on
/// the replica's loop.
package final class PrefetchState {
  /// Whether the disk is slow enough for fetching to pay.
  package fileprivate(set) var isOn = false
  let pool: PrefetchThreadPool
  /// It is weak, because it would keep the database open after a snapshot has replaced that.
  fileprivate weak var cache: StateCachePrefetcher?
  /// The last entry whose records were asked for.
  fileprivate var through = LogIndex(0)

  init(beside loop: EventLoop) { pool = PrefetchThreadPool(beside: loop) }
}

/// Reads the records of coming commands and queries ahead on a slow disk; see Docs/internals/fetching.md.
final class Prefetcher {
  /// The limits of the entries that are fetched but not applied. Otherwise, during catch-up, later records
  /// would push the next ones out of the cache.
  private static var aheadMax: (entries: UInt64, bytes: Int) { (256, 128 << 10) }
  /// The maximum time for which a read waits for its fetches. It then goes on, so that its timeout holds if the disk hangs.
  private static var fetchMillisecondsMax: UInt64 { 500 }

  private let context: HostComponentContext
  private let readAhead: PrefetchState
  private let machine: any AnyMachineAdapter

  init(_ context: HostComponentContext, readAhead: PrefetchState, machine: any AnyMachineAdapter) {
    self.context = context
    self.readAhead = readAhead
    self.machine = machine
  }

  /// Turns reading ahead on or off. While it's off, this is called only after slow work of the state machine.
  func noticeDiskSpeed(_ running: DriverBox) {
    guard machine.hasShortcuts, !running.driver.isMachineBusy else { return }
    let state = running.driver.ownApplier.state
    let cache = state?.cache
    if readAhead.cache !== cache {
      readAhead.cache = cache
      state?.fetcher = { [pool = readAhead.pool] in pool.add($0, to: $1) }
    }
    readAhead.isOn = cache?.isDiskSlow == true
  }

  /// Starts to fetch the records of the next entries, committed or not. Applying doesn't wait for that.
  func fetchForEntries(_ running: DriverBox) {
    noticeDiskSpeed(running)
    let applied = running.driver.appliedIndex
    let end = min(
      running.driver.withNode { $0.lastEntry.index }, LogIndex(applied.rawValue + Self.aheadMax.entries))
    // Another leader may have shortened the log.
    readAhead.through = min(readAhead.through, end)
    guard max(applied, readAhead.through) < end,
      let entries = running.driver.core.unappliedEntries(through: end)
    else { return }
    var records: [PrefetchRequest] = []
    var bytes = 0
    for entry in entries where bytes < Self.aheadMax.bytes {
      bytes += Int(entry.bytes)
      guard entry.id.index > readAhead.through else { continue }
      readAhead.through = entry.id.index
      guard case .payload(let payload) = entry.content, var batch = try? WriteBatchReader(payload) else {
        continue
      }
      while records.count < PrefetchThreadPool.recordsMax, let operation = try? batch.next() {
        if operation.kind == .command { records += machine.wantedRecords(of: operation.command) }
      }
    }
    if let cache = readAhead.cache { readAhead.pool.add(missing(records, in: cache, running), to: cache) }
  }

  private func missing(_ records: [PrefetchRequest], in cache: StateCachePrefetcher, _ running: DriverBox)
    -> [PrefetchRequest]
  {
    cache.missing(records, above: running.driver.isMachineBusy ? nil : running.driver.ownApplier.state)
  }

  /// Starts to fetch those records that aren't in memory. Returns whether there are any; only then does it call `resume`.
  func fetch(_ records: [PrefetchRequest], within milliseconds: UInt64 = .max, then resume: (() -> Void)?)
    -> Bool
  {
    guard let running = context.running else { return false }
    noticeDiskSpeed(running)
    guard let cache = readAhead.cache else { return false }
    let missing = missing(records, in: cache, running)
    guard !missing.isEmpty else { return false }
    guard let resume else { return readAhead.pool.add(missing, to: cache) }
    let waiter = NoncopyableBox(resume)
    let timer = NoncopyableBox(
      context.loop.schedule(after: min(milliseconds, Self.fetchMillisecondsMax)) { waiter.open()?() })
    let isAdded = readAhead.pool.add(missing, to: cache) {
      guard let resume = waiter.open() else { return }
      timer.open()?.cancel()
      resume()
    }
    if !isAdded { timer.open()?.cancel() }
    return isAdded
  }
}
