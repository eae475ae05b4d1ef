import RaftCore
import RaftStore

import struct RaftSystem.ByteArrayBuilder

/// The versions of one key in a namespace that keeps them.
///
/// A flush, an expiry and the first value of a key don't touch its ``VersionList``. They are ``implied(in:)`` by other records, until
/// ``catchUp(keepsValue:_:)`` stores them.
struct KeyTimeline {
  /// A version that isn't stored yet. Without an author, it only says what is known.
  struct Implied {
    let entry: VersionList.Entry
    let author: VersionAuthor?

    init(_ state: VersionList.State, at moment: VersionMoment, by author: VersionAuthor? = nil) {
      (entry, self.author) = (VersionList.Entry(moment: moment, state: state), author)
    }
  }

  /// The time for which the versions of a deleted key are kept, in milliseconds. A new value needs a new feature level.
  static var deletedLifetime: UInt64 { 30 * 86_400_000 }
  /// The bytes by which a key's only version may grow without room, as an expiry and another author make it do. A new value needs a
  /// new feature level.
  private static var toleratedBytes: Int { 256 }

  let namespace: Bytes
  let key: Bytes
  private(set) var list: VersionList
  /// Whether it is one of the ``LeasedKeys`` now.
  private(set) var isLeased = false
  /// The start of the key's own record, even if it has expired, and the size of that record. A leased key counts as absent.
  private(set) var current: KeyRecordMetadata?
  private var currentBytes = 0
  /// The size of the stored list with its key; 0 if there is none.
  private var listBytes = 0
  /// The slot of a removed version. Its record stays until a new version overwrites it, or until ``save(at:_:)``.
  private var vacantSlot: UInt16?
  /// The bytes that the changes so far have added, less those that they have removed.
  private var growth = 0
  /// The records that they have added or removed, and the bytes that they have copied.
  private(set) var work = (records: 0, bytes: 0)

  init(_ key: Bytes, in namespace: Bytes, _ store: inout Keyspace) {
    (self.namespace, self.key) = (namespace, key)
    var (stored, found): (VersionList?, (KeyRecordMetadata, Int)?)
    var storedBytes = 0
    VersionLayout.lendKey(.lists, of: namespace, number: nil, key) { listKey in
      store.backend.seek(listKey) { (stored, storedBytes) = (VersionList($0), listKey.count + $1) }
    }
    KeyLayout.lend(key, in: namespace) {
      store.backend.seek($0, upTo: StoredValue.headRange.count) { found = (KeyRecordMetadata($0), $1) }
    }
    (list, listBytes) = (stored.take() ?? VersionList(), storedBytes)
    if let found { (current, currentBytes) = found }
    guard store.rules.sparesLeases else { return }
    if LeasedKeys.isOfLock(key) {
      (current, isLeased) = (nil, true)
    } else if let header = current?.header, header.expiry != nil,
      OutageProtectedRenewableKeys.contain(storedKey, with: header, in: store.backend)
    {
      (current, isLeased) = (nil, !header.isExpired(at: store.time))
    }
  }

  func recordKey(of entry: VersionList.Entry) -> Bytes {
    var stored: Bytes = []
    VersionLayout.lendRecordKey(of: namespace, key, slot: entry.slot) { stored = $0.array }
    return stored
  }

  // MARK: - Implied versions

  /// Whether the last stored entry is that of a key which still exists, so that nothing is implied.
  func isCurrent(at time: UInt64) -> Bool { !list.isEmpty && current?.header?.isExpired(at: time) == false }

  /// Returns what has happened after the last stored entry.
  func implied(in store: borrowing Keyspace) -> [Implied] {
    var (found, last) = ([Implied](), list.last)
    if last == nil {
      let horizon = NamespaceVersionState(of: namespace, in: store).horizon
      guard let header = current?.header, !header.isExpired(at: horizon.time) else {
        return [Implied(.absent, at: horizon)]
      }
      let moment = VersionMoment(revision: min(header.version, horizon.revision), time: horizon.time)
      found = [Implied(VersionList.State(rawValue: header.kind.rawValue), at: moment, by: .unknown)]
      last = found[0].entry
    }
    guard let last, last.state != .absent else { return found }
    guard let header = current?.header else { return flush(after: last, in: store) }
    guard let expiry = header.expiry, expiry <= store.time else { return found }
    if let revision = ExpiryRevisions.revision(passing: expiry, in: store.backend) {
      return found + [Implied(.absent, at: VersionMoment(revision: revision, time: expiry), by: .expiry)]
    }
    let now = store.versionMoment
    return found + [
      Self.doubt(from: expiry, after: last, until: now), Implied(.absent, at: now, by: .expiry),
    ]
  }

  private func flush(after last: VersionList.Entry, in store: borrowing Keyspace) -> [Implied] {
    let stored = store.backend.get(VersionLayout.key(.flushes, of: namespace, number: list.flushes))
    guard let mark = stored.flatMap({ FlushMark($0) }) else {
      let now = store.versionMoment
      return [
        Self.doubt(from: last.moment.time, after: last, until: now), Implied(.absent, at: now, by: .unknown),
      ]
    }
    let deletion = Implied(.absent, at: mark.moment, by: mark.author)
    guard mark.hadExpiredKeys, last.recordBytes > 0,
      let start = store.backend.part(0..<1_024, of: recordKey(of: last))?.bytes,
      let author = VersionAuthor(start),
      let expiry = StoredValue.Header(Bytes(start[author.bytes...]))?.expiry,
      expiry <= mark.moment.time, last.moment.revision < mark.moment.revision
    else { return [deletion] }
    return [Self.doubt(from: expiry, after: last, until: mark.moment), deletion]
  }

  /// Returns the entry for a key that has vanished at an unknown revision.
  private static func doubt(from time: UInt64, after last: VersionList.Entry, until end: VersionMoment)
    -> Implied
  {
    Implied(.unknown, at: VersionMoment(revision: min(last.moment.revision &+ 1, end.revision), time: time))
  }

  /// The size of the key's value as a record without pages.
  func valueBytes(in backend: borrowing NodeBackend) -> Int {
    guard current?.header?.isPaged == true, let record = backend.get(storedKey) else { return currentBytes }
    return currentBytes + (PagedValueHead(record: record)?.count ?? 0)
  }

  /// Returns the key's value as a record without pages.
  func valueRecord(in backend: borrowing NodeBackend) -> Bytes {
    Self.unpaged(backend.get(storedKey) ?? [], in: namespace, backend)
  }

  static func unpaged(_ record: Bytes, in namespace: Bytes, _ backend: borrowing NodeBackend) -> Bytes {
    guard let paged = PagedValueHead(record: record) else { return record }
    return paged.value(in: namespace, backend).encoded
  }

  private var storedKey: Bytes { KeyLayout.storedKey(namespace: namespace, key: key) }

  // MARK: - Changing

  /// Stores the implied versions.
  ///
  /// - Parameter keepsValue: Whether to copy a value that has no version yet. If not, the key's past is unknown.
  mutating func catchUp(keepsValue: Bool = true, _ store: inout Keyspace) {
    for version in implied(in: store) {
      guard let author = version.author else {
        list.append(version.entry)
        continue
      }
      guard keepsValue || !version.entry.state.hasValue else { continue }
      let record = version.entry.state.hasValue ? valueRecord(in: store.backend) : []
      add(version.entry.state, at: version.entry.moment, by: author, record, &store)
    }
  }

  /// Adds a version. It replaces one of the same revision, which no read could name, or else the oldest of `kept` versions.
  mutating func add(
    _ state: VersionList.State, at moment: VersionMoment, by author: VersionAuthor, _ value: some ByteString,
    keeping kept: Int = .max, _ store: inout Keyspace
  ) {
    let follows = list.last.map { $0.state.kind != nil } ?? false
    while var last = list.last, last.moment.revision >= moment.revision {
      remove(list.count - 1..<list.count, &store.backend)
      // An expiry has its own time, which a read can name.
      guard last.state.kind == nil, last.moment.revision == moment.revision, last.moment.time < moment.time
      else {
        continue
      }
      last.recordBytes = 0
      list.append(last)
      break
    }
    if vacantSlot == nil { trim(to: kept - 1, limit: 1, &store.backend) }
    let slot = vacantSlot.take() ?? list.freeSlot
    let size = put(value, by: author, in: slot, &store.backend)
    list.append(VersionList.Entry(moment: moment, state: state, recordBytes: size, slot: slot))
    (growth, work) = (growth &+ size, (work.records + 1, work.bytes + size))
    // An ordinary overwrite needs no look at the namespace's state.
    guard !follows || state == .absent else { return }
    var flushes: UInt64 = 0
    NamespaceVersionState.update(of: namespace, in: &store) {
      flushes = $0.flushes
      if state == .absent { $0.sweepTime = min($0.sweepTime, moment.time &+ Self.deletedLifetime) }
    }
    list.flushes = flushes
  }

  /// Stores the record of a version, and returns its size with its key.
  private func put(
    _ value: some ByteString, by author: VersionAuthor, in slot: UInt16, _ backend: inout NodeBackend
  ) -> Int {
    var size = author.bytes + value.count
    func fill(_ record: inout ByteArrayBuilder) {
      author.write(to: &record)
      record.append(string: value)
    }
    VersionLayout.lendRecordKey(of: namespace, key, slot: slot) { stored in
      // The store keeps a long array without a copy.
      if size > NodeBackend.copiedBytesMax {
        backend.put(Bytes(upTo: size, fill), for: stored, isAbsent: false)
      } else {
        BorrowedBytes.lend(upTo: size, fill) { backend.put($0, for: stored, isAbsent: false) }
      }
      size += stored.count
    }
    return size
  }

  /// Removes the oldest versions beyond a number, but not more than `limit`. Returns how many those were.
  @discardableResult
  mutating func trim(to kept: Int, limit: Int = .max, _ backend: inout NodeBackend) -> Int {
    guard list.count > kept else { return 0 }
    let count = max(min(list.versionCount - kept, limit), 0)
    var (end, left) = (0, count)
    while left > 0 {
      if list[end].recordBytes > 0 { left -= 1 }
      end += 1
    }
    remove(0..<end, &backend)
    return count
  }

  private mutating func remove(_ range: Range<Int>, _ backend: inout NodeBackend) {
    for position in range {
      let entry = list[position]
      guard entry.recordBytes > 0 else { continue }
      removeVacantRecord(&backend)
      vacantSlot = entry.slot
      growth &-= entry.recordBytes
      work.records += 1
      if backend.undoLog.isOpen { work.bytes &+= entry.recordBytes }
    }
    list.remove(range)
  }

  private mutating func removeVacantRecord(_ backend: inout NodeBackend) {
    guard let slot = vacantSlot.take() else { return }
    VersionLayout.lendRecordKey(of: namespace, key, slot: slot) { backend.delete(borrowed: $0) }
  }

  /// Removes all versions. The namespace then knows nothing before the key's last change.
  ///
  /// - Parameter exists: Whether the key exists after the running change; nil if none is running.
  mutating func forget(through moment: VersionMoment, exists: Bool? = nil, _ store: inout Keyspace) {
    remove(list.indices, &store.backend)
    let exists = exists ?? (current?.header?.isExpired(at: store.time) == false)
    NamespaceVersionState.update(of: namespace, in: &store) {
      $0.forget(through: moment)
      if exists { $0.hasGaps = true }
    }
  }

  /// Notes that a key without versions is about to get a state, and gets no version for it.
  mutating func skip(_ state: VersionList.State, _ store: inout Keyspace) {
    let header = current?.header
    // Neither the members of a collection nor the renewals of a lease make versions.
    guard state.hasValue || state.kind != header?.kind || header?.isExpired(at: store.time) == true else {
      return
    }
    forget(through: store.versionMoment, exists: state != .absent, &store)
  }

  /// Removes the oldest versions until the new ones take no further room. A deletion spares the version before it, so that
  /// it can be reverted.
  mutating func undoGrowth(_ store: inout Keyspace) {
    let isDeleted = list.last?.state == .absent
    while growth > 0, trim(to: isDeleted ? 2 : 1, limit: 1, &store.backend) > 0 {}
    // Counter-example to keeping the current version: a long value is renamed to one short key after another.
    if !isDeleted, growth > Self.toleratedBytes { forget(through: store.versionMoment, exists: true, &store) }
  }

  /// Notes that the key itself is about to go without a trace.
  mutating func noteEviction() { current = nil }

  /// Stores the list, and counts the changes. Returns the growth of the data.
  ///
  /// - Parameter requeues: Whether to move the key to the place of its oldest version in the namespace's queue.
  @discardableResult
  mutating func save(at slot: Int, requeues: Bool = false, _ store: inout Keyspace) -> Int {
    guard work.records > 0 || requeues else { return 0 }
    removeVacantRecord(&store.backend)
    let (oldest, queued) = (list.oldestRevision, listBytes > 0 ? list.queuedRevision : nil)
    if oldest != queued, requeues || oldest ?? 0 <= queued ?? .max {
      moveInQueue(from: queued, to: oldest, &store)
    }
    var size = 0
    VersionLayout.lendKey(.lists, of: namespace, number: nil, key) {
      guard oldest != nil else { return store.backend.delete(borrowed: $0) }
      store.backend.put(list.bytes, for: $0, isAbsent: false)
      size = $0.count + list.bytes.count
    }
    let change = growth &+ size &- listBytes
    store.count(versionBytes: change, at: slot)
    (growth, listBytes, work.bytes) = (0, size, work.bytes + size)
    return change
  }

  /// Changes the revision under which the key is queued. Nil means that it isn't.
  @inline(never)
  private mutating func moveInQueue(from old: UInt64?, to new: UInt64?, _ store: inout Keyspace) {
    if let old {
      let stored = VersionLayout.key(.queue, of: namespace, number: old, key)
      store.backend.delete(stored)
      growth &-= stored.count
    }
    guard let new else { return }
    let stored = VersionLayout.key(.queue, of: namespace, number: new, key)
    store.backend.put([], for: stored)
    growth &+= stored.count
    list.queuedRevision = new
    guard new < old ?? .max else { return }
    NamespaceVersionState.update(of: namespace, in: &store) {
      $0.oldestRevision = min($0.oldestRevision, new)
    }
  }
}
