import DequeModule
import RaftCore
import RaftStore
import RaftSystem
import RaftTransport
import Synchronization

/// The threads that read records into a state's cache, many at a time. They take their work from one queue, so they go
/// on while the loop's own thread waits for the disk.
final class PrefetchThreadPool: Sendable {
  static var threadsMax: Int { 32 }
  /// The maximum number of records that wait or are being read.
  static var recordsMax: Int { 8_192 }

  /// The records of one call of ``add(_:to:then:)``, and those that they lead to.
  private final class Group: Sendable {
    let left = Atomic(0)
    let done: (@Sendable () -> Void)?

    init(done: (@Sendable () -> Void)?) { self.done = done }
  }

  private struct Fetch {
    let record: PrefetchRequest
    let cache: StateCachePrefetcher
    let group: Group
    var result: FetchedRecord?
  }

  private struct PoolState {
    /// The keys that no thread has begun, in order.
    var keys: Deque<Bytes> = []
    /// The waiting fetches of these keys, and of those that a thread has. Counter-example to a thread for each fetch: 32
    /// clients ask for one key, and the disk reads it 32 times.
    var fetches: [Bytes: [Fetch]] = [:]
    var count = 0
    var idle: [SerialWorker] = []
    var busyCount = 0
    var whenIdle: (@Sendable () -> Void)?
  }

  private let loop: EventLoop
  private let work = ContendedMutex(PoolState())

  init(beside loop: EventLoop) { self.loop = loop }

  /// Fetches as many of the records as the queue has room for, and then calls `done` on the loop. If that is none, it
  /// only returns false.
  @discardableResult
  func add(
    _ records: [PrefetchRequest], to cache: StateCachePrefetcher, then done: (@Sendable () -> Void)? = nil
  )
    -> Bool
  {
    add(records, to: cache, in: Group(done: done))
  }

  private func add(_ records: [PrefetchRequest], to cache: StateCachePrefetcher, in group: Group) -> Bool {
    guard !records.isEmpty else { return false }
    let threadsMax = min(Self.threadsMax, cache.concurrentFetchesMax)
    let woken = work.withLock { work -> [SerialWorker]? in
      let taken = records.prefix(Self.recordsMax - work.count)
      guard !taken.isEmpty else { return nil }
      let before = work.keys.count
      group.left.add(taken.count, ordering: .relaxed)
      for record in taken {
        if work.fetches[record.key] == nil { work.keys.append(record.key) }
        work.fetches[record.key, default: []].append(Fetch(record: record, cache: cache, group: group))
      }
      work.count += taken.count
      var woken: [SerialWorker] = []
      while woken.count < work.keys.count - before, work.busyCount < threadsMax {
        work.busyCount += 1
        // Otherwise, each thread that wakes displaces the loop, and reads of cached keys wait for all of them. The first
        // one is exempt, because beside busy processors, giving way makes a single read four times as slow.
        let givesWay = work.busyCount > 1
        woken.append(
          work.idle.popLast()
            ?? SerialWorker(label: "raftnode.fetch.\(work.busyCount)", givesWay: givesWay, isShallow: true))
      }
      return woken
    }
    for worker in woken ?? [] { loop.offload(to: worker) { [self] in fetchNext(on: worker) } }
    return woken != nil
  }

  /// Skips the waiting fetches. Returns true if no thread holds a device. Otherwise, it calls `retry` on the loop as soon
  /// as that is so.
  func stop(orElse retry: @escaping @Sendable () -> Void) -> Bool {
    work.withLock { work in
      if work.busyCount > 0 { work.whenIdle = retry }
      return work.busyCount == 0
    }
  }

  /// Runs the waiting fetches of the next key. Keeping their results is a job of its own, so that a simulation can let
  /// writes overtake them, as a real scheduler can.
  private func fetchNext(on worker: SerialWorker) {
    guard let (key, waiting) = takeNext(for: worker) else { return }
    var fetches = waiting
    for place in fetches.indices where work.withLock({ $0.whenIdle == nil }) {
      fetches[place].result = fetches[place].cache.fetch(fetches[place].record)
    }
    loop.offload(to: worker) { [self, box = NoncopyableBox(fetches)] in
      finish(box, of: key)
      fetchNext(on: worker)
    }
  }

  /// Returns the next key with its fetches. If there is none, the worker becomes idle.
  private func takeNext(for worker: SerialWorker) -> (Bytes, [Fetch])? {
    work.withLock { work in
      if let key = work.keys.popFirst() { return (key, work.fetches.updateValue([], forKey: key) ?? []) }
      // The thread that doesn't give way stays the next one to wake.
      work.idle.insert(worker, at: work.idle.count - (work.idle.last?.givesWay == false ? 1 : 0))
      work.busyCount -= 1
      if work.busyCount == 0, let retry = work.whenIdle.take() { loop.async(retry) }
      return nil
    }
  }

  /// Keeps the results of a key's fetches, and releases their device before the worker can become idle.
  private func finish(_ box: NoncopyableBox<[Fetch]>, of key: Bytes) {
    let fetches = box.open() ?? []
    for fetch in fetches {
      if let result = fetch.result {
        fetch.cache.keep(result)
        _ = add(fetch.cache.missing(result.further, above: nil), to: fetch.cache, in: fetch.group)
      }
      let isLast = fetch.group.left.subtract(1, ordering: .acquiringAndReleasing).newValue == 0
      if isLast, let done = fetch.group.done { loop.async(done) }
    }
    work.withLock { work in
      work.count -= fetches.count
      if work.fetches[key]?.isEmpty == false { work.keys.prepend(key) } else { work.fetches[key] = nil }
    }
  }
}
