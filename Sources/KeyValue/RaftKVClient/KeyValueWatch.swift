import RaftCore

/// The point from which a watch reports.
public struct KeyValueWatchStart: Hashable, Sendable {
  /// The version of the first change; nil for the next one.
  var from: UInt64?
  var includesCurrentValues = false

  /// Only changes after the iteration has begun. See ``KeyValueWatch/started()`` for an earlier moment.
  public static let now = KeyValueWatchStart()
  /// First the current values, as puts in the order of their keys, and then all changes since.
  public static let currentValues = KeyValueWatchStart(includesCurrentValues: true)

  /// All changes after this version, which comes from a write, an entry or an event.
  public static func after(_ version: UInt64) -> KeyValueWatchStart {
    KeyValueWatchStart(from: min(version, .max - 1) + 1)
  }
}

/// The changes of a key, or of all keys with a prefix, in the order in which they were made.
///
/// A watch reports each change exactly once. If its node fails, it continues on another, and it waits out any
/// outage. The nodes remember only the latest changes. If the reader falls behind them, the iterator throws
/// ``KeyValueError/Code/historyLost`` and never skips. If a value has the wrong type, the iterator throws, and its
/// next call continues after that change. A watch of a prefix omits the keys of locks.
///
/// Nodes remember that a hash or another collection has changed, but not how. The watch therefore reads the key, and
/// the event's value may include later changes. If the key is gone by then, the watch reports only its removal.
public struct KeyValueWatch<Value: Decodable & Sendable>: AsyncSequence, Sendable {
  let store: KeyValueStore
  let key: String
  let isPrefix: Bool
  var start: KeyValueWatchStart
  /// Whether to omit a change that leaves the value of the single key as it was.
  var omitsRepeats = false

  /// Returns a watch that reports every change after this call, however late its iteration begins. This only
  /// matters for ``KeyValueWatchStart/now``.
  public func started() async throws(KeyValueError) -> KeyValueWatch<Value> {
    guard start == .now else { return self }
    var changes = ResumableWatchReader(of: store, key: key, isPrefix: isPrefix, from: nil)
    var watch = self
    watch.start.from = try await changes.begin()
    return watch
  }

  /// Starts to watch. The watch ends when the iterator is dropped.
  public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(self) }

  /// The position of a watch.
  public struct AsyncIterator: AsyncIteratorProtocol {
    private let watch: KeyValueWatch<Value>
    private var changes: ResumableWatchReader
    private var owesCurrentValues: Bool
    private var pages: ScanPages
    private var lastValue: ArraySlice<UInt8>?
    /// The change whose collection is being read. If the read fails, the next call tries again.
    private var unread: NodeResponseMessage?
    /// The latest such read, which serves all changes up to its version.
    private var collection: NodeResponseMessage?

    fileprivate init(_ watch: KeyValueWatch<Value>) {
      self.watch = watch
      changes = ResumableWatchReader(
        of: watch.store, key: watch.key, isPrefix: watch.isPrefix, from: watch.start.from)
      owesCurrentValues = watch.start.includesCurrentValues
      pages = watch.store.pages(prefix: watch.key, hasValues: true, timeout: nil)
    }

    /// Waits for the next change. A watch has no end, so this never returns nil.
    ///
    /// - Throws: ``KeyValueError``, also if the task is cancelled or the store is closed.
    public mutating func next() async throws -> KeyValueEvent<Value>? {
      while owesCurrentValues {
        // The watch begins first. It reports every value from that version on, so the read omits those.
        let from = try await changes.begin()
        guard let item = try await nextCurrent(), let version = item["version"]?.integer(),
          version < from
        else { continue }
        guard let entry = try item.entry(as: Value.self, isConventional: watch.store.usesConventionalJSON)
        else { continue }
        if watch.omitsRepeats { lastValue = item["value"]?.text }
        return KeyValueEvent(
          key: entry.key, value: entry.value, kind: .put, version: entry.version, hasMore: true)
      }
      while true {
        let line = if let line = unread.take() { line } else { try await changes.next() }
        if watch.isPrefix, LockKeys.contain(line["key"]?.string) { continue }
        if watch.omitsRepeats, exchange(&lastValue, with: line["value"]?.text) == line["value"]?.text {
          continue
        }
        guard let content = try await content(of: line) else { continue }
        return try KeyValueEvent(line, content: content, isConventional: watch.store.usesConventionalJSON)
      }
    }

    /// Returns the object with the value for a change; nil for a collection that is gone.
    private mutating func content(of line: NodeResponseMessage) async throws(KeyValueError)
      -> NodeResponseMessage?
    {
      guard line["kind"] != nil, let index = line["index"]?.integer() else { return line }
      if let collection, collection["key"]?.text == line["key"]?.text,
        let version = collection["version"]?.integer(), version >= index
      {
        return collection
      }
      let key = try line.key()
      unread = line
      let found = try await watch.store.lookUp(key, until: .never)
      (unread, collection) = (nil, found)
      return (found["value"] ?? found["value_base64"] ?? found["kind"]) == nil ? nil : found
    }

    private mutating func nextCurrent() async throws(KeyValueError) -> NodeResponseMessage? {
      guard watch.isPrefix else {
        let item = try await watch.store.lookUp(watch.key, until: watch.store.deadline(nil))
        owesCurrentValues = false
        return item
      }
      let item = try await pages.next()
      owesCurrentValues = item != nil
      return item
    }
  }
}

extension KeyValueStore {
  /// Returns the changes of one key.
  public func watch<Value: Decodable & Sendable>(
    _ key: String, as type: Value.Type = Value.self, from start: KeyValueWatchStart = .now
  ) -> KeyValueWatch<Value> {
    KeyValueWatch(store: self, key: key, isPrefix: false, start: start)
  }

  /// Returns the changes of all keys that begin with `prefix`.
  public func watch<Value: Decodable & Sendable>(
    prefix: String, as type: Value.Type = Value.self, from start: KeyValueWatchStart = .now
  ) -> KeyValueWatch<Value> {
    KeyValueWatch(store: self, key: prefix, isPrefix: true, start: start)
  }
}
