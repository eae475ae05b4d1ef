import RaftCore

/// Makes the versions of the running command. ``Keyspace`` calls it before it changes a key, while any namespace keeps versions.
///
/// A change can't fail at that point, so the work is charged afterwards, and counts against the next command with the same budget.
/// A new value for a constant needs a new feature level.
struct VersionRecorder: Sendable {
  /// The most bytes of former values that one command copies because they have no version yet. Deleting them isn't charged by size.
  private static var copiedBytesMax: Int { 64 << 20 }
  /// The time after a flush at which a sweep gives each key its deletion, in milliseconds.
  private static var sweepDelay: UInt64 { 60_000 }

  /// The user of the command.
  private var user: Bytes = []
  /// Whether a full node would have rejected or marked the command. It only matters while the ``VersionRoom`` isn't free.
  private var wasChecked = false
  /// The author of the latest change, which the next one of a pipeline usually has too.
  private var latest: (command: String, author: VersionAuthor)?
  private var copiedBytes = 0
  /// The stored keys that the command puts as renewable. Their records follow only after the change.
  var renewedKeys = Set<Bytes>()
  /// The versions that evictions have removed.
  private(set) var evictedCount = 0

  /// Starts a command.
  ///
  /// - Parameter former: The time of the log before it.
  @inline(never)
  static func begin(
    by user: Bytes, after former: UInt64, mayGrowData: @autoclosure () -> Bool, _ store: inout Keyspace
  ) {
    store.recorder = VersionRecorder(user: user)
    store.recorder.wasChecked = store.versionRoom != .free && mayGrowData()
    if former < store.time { ExpiryRevisions.noteStep(from: former, in: &store) }
  }

  private init(user: Bytes) { self.user = user }

  init() {}

  /// Notes that a key is about to get a record, or to be removed if that is empty.
  ///
  /// - Parameter whole: The record with all of a paged value, if the command has it.
  @inline(never)
  static func record(
    _ record: BorrowedBytes, whole: Bytes? = nil, of key: BorrowedBytes, in namespace: Bytes,
    _ store: inout Keyspace
  ) {
    guard let (slot, kept) = store.namespaces.keptVersions(of: namespace) else { return }
    var timeline = KeyTimeline(key.array, in: namespace, &store)
    let new = KeyRecordMetadata(record)
    let isLeased = store.recorder.putsLease(timeline.key, in: namespace, store.rules)
    let kind = isLeased ? nil : new.header?.kind
    let state = kind.map { VersionList.State(rawValue: $0.rawValue) } ?? .absent
    let isFull = store.versionRoom != .free && lacksRoom(at: slot, in: namespace, &store)
    if isFull, timeline.list.isEmpty {
      timeline.skip(state, &store)
      return store.meter.spend(WorkMeter.lookupUnits, holding: 0)
    }
    if !timeline.isCurrent(at: store.time) {
      timeline.catchUp(keepsValue: !timeline.list.isEmpty || mayCopy(timeline, before: new, &store), &store)
    }
    // The members of a collection have no versions. Only its beginning and its end do.
    if state.hasValue || state != timeline.list.last?.state {
      let (author, now) = (author(isDeletion: state == .absent, &store), store.versionMoment)
      if new.header?.isPaged == true, state.hasValue {
        let value = whole ?? KeyTimeline.unpaged(record.array, in: namespace, store.backend)
        timeline.add(state, at: now, by: author, value, keeping: kept, &store)
      } else {
        timeline.add(state, at: now, by: author, state.hasValue ? record : .empty, keeping: kept, &store)
      }
    }
    timeline.trim(to: kept, limit: 3, &store.backend)
    if isFull { timeline.undoGrowth(&store) }
    timeline.save(at: slot, &store)
    let (records, bytes) = timeline.work
    store.meter.spend(WorkMeter.lookupUnits + records * WorkMeter.memberUnits + bytes, holding: bytes)
  }

  /// Returns whether the running command must not add to the versions of a namespace. If its node has found room for it, that
  /// is the later news.
  private static func lacksRoom(at slot: Int, in namespace: Bytes, _ store: inout Keyspace) -> Bool {
    guard store.lacksVersionRoom(at: slot) else { return false }
    return !store.recorder.wasChecked || store.isFull || store.lacksReservedRoom(namespace)
  }

  private func putsLease(_ key: Bytes, in namespace: Bytes, _ rules: Rules) -> Bool {
    guard rules.sparesLeases else { return false }
    return LeasedKeys.isOfLock(key)
      || !renewedKeys.isEmpty && renewedKeys.contains(KeyLayout.storedKey(namespace: namespace, key: key))
  }

  /// Returns whether the value of a key without versions can still be copied.
  private static func mayCopy(_ timeline: KeyTimeline, before new: KeyRecordMetadata, _ store: inout Keyspace)
    -> Bool
  {
    guard let old = timeline.current, let kind = old.header?.kind, kind == .string || kind == .json else {
      return true
    }
    // The command has already changed the pages.
    if old.collection != nil, old.singlePageBytes == 0, old.collection == new.collection { return false }
    guard store.recorder.copiedBytes < copiedBytesMax else { return false }
    store.recorder.copiedBytes += timeline.valueBytes(in: store.backend)
    return true
  }

  private static func author(isDeletion: Bool, _ store: inout Keyspace) -> VersionAuthor {
    if isDeletion, store.command == "hexpired" { return .expiry }
    // The writes of the JSON protocol have no name.
    let command = store.command.isEmpty ? (isDeletion ? "delete" : "put") : store.command
    if let latest = store.recorder.latest, latest.command == command { return latest.author }
    let author = VersionAuthor(command: command, user: store.recorder.user)
    store.recorder.latest = (command, author)
    return author
  }

  /// Notes that the keys of a namespace, or of all if it's nil, are about to be removed. The work doesn't depend on their number.
  @inline(never)
  static func recordFlush(of namespace: Bytes?, _ store: inout Keyspace) {
    let slots =
      namespace.map { store.namespaces.slot(of: $0).map { [$0] } ?? [] } ?? store.namespaces.versionedSlots
    let now = store.versionMoment
    let mark = FlushMark(
      moment: now, hadExpiredKeys: store.overdueExpiry != nil, author: author(isDeletion: true, &store)
    ).encoded
    for slot in slots where store.namespaces.keptVersions(at: slot) != nil {
      let name = store.namespaces.records[slot].name
      store.meter.spend(WorkMeter.lookupUnits, holding: 0)
      guard store.count(namespace: name) > 0 else { continue }
      var key: Bytes = []
      NamespaceVersionState.update(of: name, in: &store) {
        key = VersionLayout.key(.flushes, of: name, number: $0.flushes)
        $0.flushes &+= 1
        if $0.mayLackLists {
          $0.forget(through: now)
          $0.hasGaps = false
          $0.beginSweep(of: name, copies: false)
        }
        $0.sweepTime = min($0.sweepTime, now.time &+ sweepDelay)
      }
      store.backend.put(mark, for: key)
      store.count(versionBytes: key.count + mark.count, at: slot)
      store.meter.spend(2 * WorkMeter.changeUnits, holding: key.count + mark.count)
    }
  }

  /// Removes the versions of a key that is about to be evicted, and returns their size.
  @inline(never)
  static func evict(_ key: some ByteString, in namespace: Bytes, _ store: inout Keyspace) -> Int {
    guard let (slot, _) = store.namespaces.keptVersions(of: namespace) else { return 0 }
    var timeline = KeyTimeline(key.array, in: namespace, &store)
    timeline.noteEviction()
    timeline.forget(through: store.versionMoment, &store)
    store.recorder.evictedCount += timeline.work.records
    return 0 &- timeline.save(at: slot, &store)
  }
}
