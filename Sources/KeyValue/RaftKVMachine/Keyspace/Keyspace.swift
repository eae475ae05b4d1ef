import RaftCore
import RaftStateMachine
import RaftStore

import struct RaftSystem.ByteBuffer

/// The user data as a command sees it at one point in the log. Each key in a namespace has a value of some
/// kind, and may have an expiry.
///
/// Expired values are treated as absent. They are removed when their key changes, or by
/// ``reclaimExpired(limit:)``. The expiry table and the key counts are updated with every change.
///
/// Reads and changes are charged to ``meter``, which can reject them. Changes take effect only at
/// ``commit()``, so a command that is rejected halfway has changed nothing. Until then, it reads the old
/// values.
package struct Keyspace: Sendable {
  /// The storage for the data.
  package var backend: NodeBackend
  /// The time of the log, in milliseconds since 1970.
  package var time: UInt64
  /// The conversion between ``time``, in which everything is stored, and the dates that clients send and get.
  var timeOffset = LogToWallClockOffset.zero
  /// The revision of the current command, which is the version of the values that it stores.
  package var revision: UInt64
  /// The rules of the current log entry.
  var rules = Rules.latest
  var reading = ReadOnlyQueryState()
  /// The keys that expire.
  var expiries = ExpiryIndex()
  /// The latest changes.
  package var history = ChangeHistory()
  var formerPages = StringPageHistory()
  /// The latest published messages. Counter-example to having them only in ``history``: the next entry changes
  /// 20 MiB, and the history forgets a message before it's delivered.
  var messages = ChangeHistory.forMessages
  /// The work done so far for the current log entry or batch of reads.
  package internal(set) var meter = WorkMeter()
  /// The size of the stored payloads, which ``LegacyByteBudget`` reads and resets.
  var storedBytes = 0
  /// The statistics about the data.
  var counts = KeyspaceStatistics()
  /// The settings and sizes of namespaces, and the slot of the one whose limits ``meter`` has taken last.
  var namespaces = NamespaceTable()
  var meteredSlot: Int?
  /// The namespaces that other clusters own, and whether there are any, which every command asks.
  var claims = NamespaceClaims()
  var hasClaims = false
  var activity = NamespaceEventCounters()
  var notableActions = CommandAuditNotes()
  var recorder = VersionRecorder()
  var versionRoom = VersionRoom.free
  var replyArrays = ReplyBufferPool()
  /// The name under which changes are announced. It is that of the running command, unless the command sets one
  /// that says more, such as `set|expire`.
  var command = ""
  /// What deletions have left behind, and the same from below feature level 11.
  var garbage = GarbageQueues()
  var legacyGarbage = LegacyGarbageList()
  /// The pending changes of the running command.
  private var pending = RunningCommandChanges()
  /// The finder of blocks, with its cache.
  var blocks = LegacyRankBlockFinder()
  var changedPages = ChangedPageCounter()
  /// The arrays of the last root and leaf that were read. Only their memory is used again.
  var spareRoot: Bytes?
  var spareLeaf = LoadedTreePage(number: 0, count: 0, bytes: [])
  /// The changes of the current log entry so far.
  var tally = LogEntryCounters()
  /// Whether the current commands were sent to a node whose data was full.
  var isFull = false
  /// Whether they were sent to a node that had only ``ReservedRoom`` left.
  var hasOnlyReservedRoom = false
  /// Whether that node was beyond the margin of that room.
  var isBeyondSharedMargin = false
  /// The keys that the current log entry or query has used.
  var touched = KeyAccessesForEviction()
  /// The revision after which no key under the cluster's policy was given an expiry. It only avoids searches for keys to evict.
  var latestVolatileRevision: UInt64 = 0
  /// Whether the commands are those of a transaction.
  var isInTransaction = false
  /// Whether none of the running transaction's namespaces was full when it began. It then runs to its end, as in Redis.
  var hadRoomForTransaction = false
  /// The position before the running command of a transaction.
  var commandStart = UndoLog.Savepoint()

  /// The counts of a log entry that its results may depend on, unlike the units of its work.
  struct LogEntryCounters: Sendable {
    /// The numbers of keys and of members that it has set or removed.
    var keys = 0
    var members = 0
    /// The memory that it holds only to undo changes, and the size of the members that it has removed.
    var undoBytes = 0
    var removedBytes = 0
    /// The most members that its latest command or transaction adds, or 0 if that is unknown, and how many of them the
    /// ``LooseMemberPolicy`` has placed.
    var expectedAdditions = 0
    var placedAdditions = 0
    fileprivate var draws: UInt64 = 0
  }

  /// Creates a view of the data in `backend` at one point in time.
  package init(backend: NodeBackend = NodeBackend(), time: UInt64 = 0, revision: UInt64 = 0) {
    self.backend = backend
    self.time = time
    self.revision = revision
  }

  /// Returns the header of a stored value, or nil if the value has expired.
  func live(_ bytes: Bytes) -> StoredValue.Header? {
    guard let header = StoredValue.Header(bytes), !header.isExpired(at: time) else { return nil }
    return header
  }

  /// Records a change in the history. Nobody reads that before the entry has ended, so it can still be taken back.
  mutating func note(
    _ content: KeyEvent.Content, _ namespace: Bytes?, _ key: some ByteString, named name: String? = nil
  ) {
    counts.changes &+= 1
    var event = KeyEvent(index: revision, namespace: namespace, key: key.array, content: content)
    event.command = name ?? command
    history.record(event)
  }

  /// Records a published message. Only the channels of owners have a namespace.
  mutating func note(
    message: some ByteString, on channel: some ByteString, of namespace: Bytes?, by name: String
  ) {
    counts.changes &+= 1
    let change = ChangeHistory.Change(
      kind: .published, index: revision, command: name, nameBytes: (namespace?.count ?? 0) + channel.count,
      hasNamespace: namespace != nil)
    // A long message becomes one array, which both histories share.
    KeyLayout.lend(channel, in: namespace ?? []) { key in
      func record(_ content: some ByteString) {
        history.record(change, key: key, content: content)
        messages.record(change, key: key, content: content)
      }
      if message.count > NodeBackend.copiedBytesMax { record(message.array) } else { message.lend(record) }
    }
  }

  /// Records the change of a stored key, whose namespace and key have `nameBytes` together.
  private mutating func note(
    _ kind: ChangeHistory.Kind, of stored: BorrowedBytes, nameBytes: Int,
    record: some ByteString = BorrowedBytes.empty,
    isNew: Bool = false
  ) {
    if kind == .expired { countExpiry(of: stored) } else { counts.changes &+= 1 }
    let change = ChangeHistory.Change(
      kind: kind, index: revision, command: command, nameBytes: nameBytes, isNew: isNew)
    history.record(change, key: stored, content: record)
  }

  /// Returns the seed of a script's random numbers. Counter-example to one seed for a request group: two scripts of a pipeline
  /// share it, and draw the same token.
  mutating func nextScriptSeed() -> UInt64 {
    randomSeed ^ time ^ (rules.sharesGroups ? (nextDraw() &- 1) &* 0xD6E8_FEB8_6659_FD93 : 0)
  }

  /// Returns a number that differs for each random choice in a log entry.
  mutating func nextDraw() -> UInt64 {
    tally.draws += 1
    return rules.unitsOnlyReject ? tally.draws : UInt64(meter.units)
  }
}

// MARK: - Changing

extension Keyspace {
  /// Sets `key` to `value`, with the current index as its version. If the expiry isn't in the future, the key
  /// is removed instead.
  mutating func set(_ value: StoredValue, namespace: Bytes, key: some ByteString) throws(CommandError) {
    if value.kind.isCollection, let moved = StoredCollection(value, namespace: namespace, key: key) {
      LayoutMigrationCursor.include(moved, &self)
    }
    try set(value.kind, value.payload, expiry: value.expiry, namespace: namespace, key: key)
  }

  /// Sets the key of a collection with a tree. Only the changed part of its root is charged, because undoing keeps no more.
  mutating func set(withTree collection: StoredCollection) throws(CommandError) {
    let size = collection.payloadSize
    try charge(
      setting: size - (collection.isNew ? 0 : collection.tree.unchangedBytes), expiry: collection.expiry,
      isUpdate: !collection.isNew, collection.namespace, collection.key)
    let header = StoredValue.Header(collection.kind, expiry: collection.expiry, version: revision)
    pending.set(collection.key, in: collection.namespace, to: header, payloadBytes: size, by: command) {
      collection.writePayload(to: &$0)
    }
  }

  /// Sets a key to a value with a payload.
  ///
  /// - Parameter isUpdate: Whether it replaces a short value that the command has already read.
  mutating func set(
    _ kind: StoredValue.Kind, _ payload: some ByteString, expiry: UInt64?, isUpdate: Bool = false,
    namespace: Bytes,
    key: some ByteString
  ) throws(CommandError) {
    try charge(setting: payload.count, expiry: expiry, isUpdate: isUpdate, namespace, key)
    let header = StoredValue.Header(kind, expiry: expiry, version: revision)
    pending.set(key, in: namespace, to: header, payload, by: command)
  }

  /// Sets a key to the head of a value whose pages are already stored.
  mutating func set(_ paged: PagedValueHead, isUpdate: Bool, namespace: Bytes, key: some ByteString)
    throws(CommandError)
  {
    try charge(
      setting: PagedValueHead.headBytes, expiry: paged.header.expiry, isUpdate: isUpdate, namespace, key)
    pending.set(key, in: namespace, to: paged.header, paged.head, by: command)
  }

  /// Sets the keys and strings that alternate in a request, after its name. They stay in the request until they are
  /// stored, because pending changes of their own would take six times its size.
  mutating func set(pairsOf request: Words, namespace: Bytes) throws(CommandError) {
    for index in stride(from: 2, to: request.count, by: 2) {
      try charge(
        setting: request.length(of: index), expiry: nil, isUpdate: false, namespace, request.slice(index - 1))
    }
    pending.add(.setPairs(request), in: namespace, by: command)
  }

  private mutating func charge(
    setting bytes: Int, expiry: UInt64?, isUpdate: Bool, _ namespace: Bytes, _ key: some ByteString
  )
    throws(CommandError)
  {
    try meter.charge((isUpdate ? WorkMeter.updateUnits : WorkMeter.changeUnits) + key.count + bytes)
    try meter.hold(WorkMeter.recordBytes + key.count + bytes)
    if !isUpdate, backend.undoLog.isOpen { try chargeForUndo(namespace, key) }
    if !rules.limitsWork, expiry ?? .max > time { storedBytes &+= bytes }
  }

  /// Removes `key`.
  ///
  /// - Returns: Whether the key had an unexpired value.
  @discardableResult
  mutating func remove(namespace: Bytes, key: some ByteString) throws(CommandError) -> Bool {
    let isThere = try contains(namespace: namespace, key: key)
    // The same command may have a pending change that sets the key.
    guard isThere || !pending.isEmpty || !rules.leavesExpiredKeys else { return false }
    try meter.charge(WorkMeter.changeUnits + key.count)
    try chargeForUndo(namespace, key)
    pending.add(.remove(key: key.slice, keepsMembers: false), in: namespace, by: command)
    return isThere
  }

  /// Removes a key whose members are already removed, or now belong to another key.
  mutating func removeRecord(namespace: Bytes, key: some ByteString) throws(CommandError) {
    try meter.charge(WorkMeter.changeUnits + key.count)
    try chargeForUndo(namespace, key, keepsMembers: true)
    pending.add(.remove(key: key.slice, keepsMembers: true), in: namespace, by: command)
  }

  /// Removes all keys of `namespace`, or of all namespaces if it's nil.
  mutating func clear(namespace: Bytes?) throws(CommandError) {
    guard !backend.undoLog.isOpen || rules.undoesCheaply else { return try removeAll(in: namespace) }
    let count = namespace.map { self.count(namespace: $0) } ?? 0
    let single = count > Self.removedSingly ? 0 : count
    try meter.charge(WorkMeter.clearUnits + single * WorkMeter.changeUnits)
    pending.add(namespace == nil ? .clearAll : .clear, in: namespace ?? [], by: command)
  }

  /// Ends a command. Applies the pending changes, and makes those of a script permanent, unless it's part of a
  /// transaction.
  mutating func commit() {
    if isInTransaction { return makeChanges() }
    // Nothing can fail from here on, so the pending changes needn't be recorded.
    if backend.undoLog.isOpen {
      backend.keepChanges()
      releaseEvents()
    }
    makeChanges()
  }

  /// Discards the pending changes, and undoes those of a script.
  mutating func rollBack() {
    if isInTransaction { return goBack(to: commandStart) }
    forgetChanges()
    guard backend.undoLog.isOpen else { return }
    undo(to: backend.undoLog.start)
    backend.undoLog.close()
    releaseEvents()
  }

  /// Applies the pending changes in a way that can be undone, if they may take a namespace beyond its margin.
  mutating func makeChangesNearLimits() {
    guard !pending.isEmpty, case let bytes = meter.heldBytes,
      pending.setsKeys(where: {
        namespaces.slot(of: $0).map { namespaces.records[$0].bytesBeyondMargin > -bytes } == true
      })
    else { return }
    beginUndo()
    makePendingChanges()
  }

  /// Applies the pending changes.
  mutating func makeChanges() { if !pending.isEmpty { makePendingChanges() } }

  @inline(never)
  private mutating func makePendingChanges() {
    let bytes = pending.beginTaking()
    bytes.withMemory { while let change = pending.take() { make(change, BorrowedBytes($0)) } }
  }

  @inline(__always)
  private mutating func make(_ change: RunningCommandChanges.Change, _ bytes: BorrowedBytes) {
    tally.keys += 1
    command = change.command
    let namespace = change.namespace
    switch change.action {
    case .set(let stored, let recordBytes, let keyBytes):
      store(
        bytes.part(from: stored.upperBound, upTo: recordBytes),
        at: bytes.part(from: stored.lowerBound, upTo: stored.count), keyBytes: keyBytes, in: namespace)
    case .setLong(let key, let record): store(record, for: key, in: namespace)
    case .setPairs(let request):
      tally.keys += request.count / 2 - 1
      history.expect(request.count / 2, at: revision)
      let header = StoredValue.Header(.string, expiry: nil, version: revision)
      for index in stride(from: 2, to: request.count, by: 2) {
        store(header.record(with: request.slice(index)), for: request.slice(index - 1), in: namespace)
      }
    case .remove(let key, let keepsMembers): erase(namespace, key, keepsMembers: keepsMembers)
    case .clear: flush(namespace)
    case .clearAll: flush(nil)
    }
  }

  /// Discards the pending changes.
  mutating func forgetChanges() { if !pending.isEmpty { pending = RunningCommandChanges() } }

  @inline(never)
  private mutating func store(_ record: some ByteString, for key: ArraySlice<UInt8>, in namespace: Bytes) {
    KeyLayout.lend(key, in: namespace) { stored in
      guard let head = addSinglePage(record, in: namespace) else {
        return store(record, at: stored, keyBytes: key.count, in: namespace)
      }
      store(head, at: stored, keyBytes: key.count, in: namespace, shownAs: record.array)
    }
  }

  /// Stores a record immediately. The stored key ends with the client's key, which has `keyBytes`.
  ///
  /// - Parameter whole: The record with all of a paged value, if the command has it.
  private mutating func store(
    _ record: some ByteString, at stored: BorrowedBytes, keyBytes: Int, in namespace: Bytes,
    shownAs whole: Bytes? = nil
  ) {
    let new = record.lend { KeyRecordMetadata($0) }
    if new.header?.isExpired(at: time) == true {
      // RESTORE may have just added members, which no stored key refers to.
      if let id = new.collection { discard(GarbageItem(id: id, namespace: namespace)) }
      return erase(namespace, stored.part(from: stored.count - keyBytes))
    }
    if namespaces.keepsVersions {
      record.lend {
        VersionRecorder.record(
          $0, whole: whole, of: stored.part(from: stored.count - keyBytes), in: namespace, &self)
      }
    }
    let nameBytes = namespace.count + keyBytes
    var (old, oldBytes): (KeyRecordMetadata?, Int) = (nil, -stored.count)
    backend.exchange(record, for: stored) { (old, oldBytes) = (KeyRecordMetadata($0), $1) }
    counts.change(
      namespace, keys: old == nil ? 1 : 0, bytes: record.count - oldBytes,
      expiring: (new.header?.expiry == nil ? 0 : 1) - (old?.header?.expiry == nil ? 0 : 1))
    if let old, old.collection != nil, old.collection != new.collection {
      discardRecords(of: old, in: namespace)
    }
    let (wasExpired, oldDue) = (old?.header?.isExpired(at: time), old?.due)
    if wasExpired == true { note(.expired, of: stored, nameBytes: nameBytes) }
    let hasOwnPolicy = namespaces.count(
      .of(stored, new, recordBytes: record.count) - .of(stored, old, recordBytes: oldBytes), at: stored)
    if new.header?.expiry != nil, !hasOwnPolicy { latestVolatileRevision = revision }
    if oldDue != new.due {
      if let oldDue { ExpiryIndex.remove(stored, at: oldDue, in: &backend) }
      if let due = new.due { index(stored, at: due) }
      if oldDue == nil { counts.indexBytes &+= ExpiryIndex.recordBytes(of: stored) }
      if new.due == nil { counts.indexBytes &-= ExpiryIndex.recordBytes(of: stored) }
    }
    if old == nil {
      let count = NamespaceKeyCounts.add(1, to: namespace, in: &backend, &counts)
      if rules.isolatesNamespaces { namespaces.note(keys: count, in: namespace) }
    } else if touched.policy.followsFrequency {
      touched.note(stored.part(from: stored.count - keyBytes), in: namespace)
    }
    let isNew = wasExpired ?? true
    if new.header?.isPaged == true {
      let record = whole ?? eventRecord(ofPaged: record.array, in: namespace)
      return note(.put, of: stored, nameBytes: nameBytes, record: record, isNew: isNew)
    }
    guard new.holdsMembers else {
      return note(.put, of: stored, nameBytes: nameBytes, record: record, isNew: isNew)
    }
    // No event shows members. With them, a thousand writes to one hash would displace all other changes.
    record.lend {
      note(
        .put, of: stored, nameBytes: nameBytes, record: $0.part(upTo: new.header?.length ?? 0), isNew: isNew)
    }
  }

  /// Removes a key immediately, even if it has expired.
  @inline(never)
  mutating func erase(_ namespace: Bytes, _ key: some ByteString, keepsMembers: Bool = false) {
    KeyLayout.lend(key, in: namespace) { stored in
      var found: (KeyRecordMetadata, Int)?
      backend.seek(stored, upTo: StoredValue.headRange.count) { found = (KeyRecordMetadata($0), $1) }
      guard let found else { return }
      if namespaces.keepsVersions {
        VersionRecorder.record(.empty, of: stored.part(from: stored.count - key.count), in: namespace, &self)
      }
      erase(found, at: stored, keyBytes: key.count, in: namespace, keepsMembers: keepsMembers)
    }
  }

  /// Removes a record that was just looked up. The caller has seen to its versions.
  mutating func erase(
    _ found: (KeyRecordMetadata, Int), at stored: BorrowedBytes, keyBytes: Int, in namespace: Bytes,
    keepsMembers: Bool
  ) {
    let (old, total) = found
    backend.delete(borrowed: stored)
    if let due = old.due {
      ExpiryIndex.remove(stored, at: due, in: &backend)
      counts.indexBytes &-= ExpiryIndex.recordBytes(of: stored)
    }
    if rules.notesRemovals { KeyTombstones.note(stored, version: old.header?.version ?? 0, in: &backend) }
    if !keepsMembers, old.collection != nil { discardRecords(of: old, in: namespace) }
    counts.remove(stored, total, expires: old.header?.expiry != nil, in: namespace)
    namespaces.count(NamespaceUsage() - .of(stored, old, recordBytes: total), at: stored)
    NamespaceKeyCounts.add(-1, to: namespace, in: &backend, &counts)
    let wasThere = old.header?.isExpired(at: time) == false
    note(wasThere ? .deleted : .expired, of: stored, nameBytes: namespace.count + keyBytes)
  }
}
