import DequeModule
import RaftCore
import RaftStore
import RaftTransport
import Synchronization

/// The threads that read records into a device's cache, many at a time. They take their work from one queue, so they go
/// on while the loop's own thread waits for the disk.
final class FetchPool: Sendable {
  static var threadsMax: Int { 32 }
  /// The maximum number of records that wait or are being read.
  static var recordsMax: Int { 8_192 }

  /// The records of one call of ``add(_:to:then:)``.
  private final class Group: Sendable {
    let left: Atomic<Int>
    let done: (@Sendable () -> Void)?

    init(count: Int, done: (@Sendable () -> Void)?) {
      left = Atomic(count)
      self.done = done
    }
  }

  private struct Fetch {
    let record: WantedRecord
    let cache: DeviceCache
    let group: Group
  }

  private struct Work {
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
  private let work = Mutex(Work())

  init(beside loop: EventLoop) { self.loop = loop }

  /// Fetches as many of the records as the queue has room for, and then calls `done` on the loop. If that is none, it
  /// only returns false.
  @discardableResult
  func add(_ records: [WantedRecord], to cache: DeviceCache, then done: (@Sendable () -> Void)? = nil) -> Bool
  {
    let woken = work.withLock { work -> [SerialWorker]? in
      let taken = records.prefix(Self.recordsMax - work.count)
      guard !taken.isEmpty else { return nil }
      let (group, before) = (Group(count: taken.count, done: done), work.keys.count)
      for record in taken {
        if work.fetches[record.key] == nil { work.keys.append(record.key) }
        work.fetches[record.key, default: []].append(Fetch(record: record, cache: cache, group: group))
      }
      work.count += taken.count
      var woken: [SerialWorker] = []
      while woken.count < work.keys.count - before, work.busyCount < Self.threadsMax {
        work.busyCount += 1
        woken.append(work.idle.popLast() ?? SerialWorker(label: "raftnode.fetch.\(work.busyCount)"))
      }
      return woken
    }
    for worker in woken ?? [] { loop.offload(to: worker) { [self] in drain(on: worker) } }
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

  private func drain(on worker: SerialWorker) {
    while let key = nextKey(for: worker) {
      while fetchNext(of: key) {}
    }
  }

  /// Returns the next key. If there is none, the worker becomes idle.
  private func nextKey(for worker: SerialWorker) -> Bytes? {
    work.withLock { work in
      if let key = work.keys.popFirst() { return key }
      work.idle.append(worker)
      work.busyCount -= 1
      if work.busyCount == 0, let retry = work.whenIdle.take() { loop.async(retry) }
      return nil
    }
  }

  /// Runs the waiting fetches of a key, and releases their device. Returns whether there were any.
  @inline(never)
  private func fetchNext(of key: Bytes) -> Bool {
    let fetches = work.withLock { work in
      let fetches = work.fetches[key] ?? []
      work.fetches[key] = fetches.isEmpty ? nil : []
      return fetches
    }
    for fetch in fetches {
      if work.withLock({ $0.whenIdle == nil }) { fetch.cache.fetch(fetch.record) }
      work.withLock { $0.count -= 1 }
      let isLast = fetch.group.left.subtract(1, ordering: .acquiringAndReleasing).newValue == 0
      if isLast, let done = fetch.group.done { loop.async(done) }
    }
    return !fetches.isEmpty
  }
}
