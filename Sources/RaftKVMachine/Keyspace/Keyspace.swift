import RaftCore
import RaftStore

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
  /// The revision of the current command, which is the version of the values that it stores.
  package var revision: UInt64
  /// The rules of the current log entry.
  var rules = Rules.latest
  /// The keys that expire.
  var expiries = ExpiryIndex()
  /// The latest changes.
  package var history = ChangeHistory()
  /// The latest published messages. Counter-example to having them only in ``history``: the next entry changes
  /// 20 MiB, and the history forgets a message before it's delivered.
  var messages = ChangeHistory.forMessages
  /// The work done so far for the current log entry or batch of reads.
  package internal(set) var meter = WorkMeter()
  /// The size of the stored payloads, which ``ByteBudget`` reads and resets.
  var storedBytes = 0
  /// The statistics about the data.
  var counts = KeyspaceCounts()
  /// The name under which changes are announced. It is that of the running command, unless the command sets one
  /// that says more, such as `set|expire`.
  var command = ""
  /// The removed collections whose members still exist.
  var garbage = CollectionGarbage()
  /// The pending changes of the running command.
  private var changes: [(change: Change, command: String)] = []
  /// The finder of blocks, with its cache.
  var blocks = BlockFinder()
  /// The changes of the current log entry so far.
  var tally = Tally()
  /// Whether the current commands were sent to a node whose data was full.
  var isFull = false
  /// The position before the running command of a transaction; nil outside of one.
  private var transaction: UndoLog.Mark?

  /// The counts of a log entry that its results may depend on, unlike the units of its work.
  struct Tally: Sendable {
    /// The numbers of keys and of members that it has set or removed.
    var keys = 0
    var members = 0
    fileprivate var draws: UInt64 = 0
  }

  private enum Change {
    case set(record: Bytes, expiry: UInt64?, namespace: Bytes, key: Bytes)
    case remove(namespace: Bytes, key: Bytes, keepsMembers: Bool = false)
    case clear(namespace: Bytes?)
    /// The words after the first are keys and their strings.
    indirect case setPairs(Words, namespace: Bytes)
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
    _ content: KeyEvent.Content, _ namespace: Bytes?, _ key: Bytes, named name: String? = nil,
    isNew: Bool = false
  ) {
    if case .expired = content { counts.expired &+= 1 } else { counts.changes &+= 1 }
    var event = KeyEvent(index: revision, namespace: namespace, key: key, content: content)
    (event.command, event.isNew) = (name ?? command, isNew)
    history.record(event)
    if case .published = content { messages.record(event) }
  }

  /// Returns a number that differs for each random choice in a log entry.
  mutating func nextDraw() -> UInt64 {
    tally.draws += 1
    return rules.unitsOnlyReject ? tally.draws : UInt64(meter.units)
  }
}

// MARK: - Time

// Time is part of the data. Otherwise, expired keys could reappear after a restart.
extension Keyspace {
  /// The latest time that a snapshot may contain, so that adding to it doesn't overflow.
  static var latestTime: UInt64 { 1 << 62 }

  /// The time of the last applied command; 0 if there was none.
  var storedTime: UInt64 { backend.number(at: StoredTable.time.prefix) }

  /// Saves the time as part of the data.
  mutating func storeTime() { backend.put(number: time, for: StoredTable.time.prefix) }
}

// MARK: - Reading

extension Keyspace {
  /// Returns the value of `key`, or nil if it's absent or has expired.
  mutating func value(namespace: Bytes, key: Bytes) throws(CommandError) -> StoredValue? {
    try value(namespace: namespace, key: key, upTo: .max)?.value
  }

  /// Returns the value of `key` with the first `length` bytes of its payload, and the size of the whole
  /// payload.
  mutating func value(
    namespace: Bytes, key: Bytes, upTo length: Int
  ) throws(CommandError) -> (value: StoredValue, count: Int)? {
    guard let (header, part) = try find(namespace, key, upTo: length) else { return nil }
    let payload = Bytes(part.bytes.dropFirst(header.length).prefix(length))
    return (
      StoredValue(kind: header.kind, payload: payload, expiry: header.expiry, version: header.version),
      part.total - header.length
    )
  }

  mutating func contains(namespace: Bytes, key: Bytes) throws(CommandError) -> Bool {
    try header(namespace: namespace, key: key) != nil
  }

  /// Returns the header of a value, which has its kind, version, and expiry.
  mutating func header(namespace: Bytes, key: Bytes) throws(CommandError) -> StoredValue.Header? {
    try find(namespace, key, upTo: 0)?.header
  }

  /// Returns the revision of the last change to a watched key, or 0 if the key is absent.
  mutating func version(of key: WatchedKey) throws(CommandError) -> UInt64 {
    try header(namespace: key.namespace, key: key.key)?.version ?? 0
  }

  /// Returns the header of a value, and the size of its payload.
  mutating func measure(
    namespace: Bytes, key: Bytes
  ) throws(CommandError) -> (header: StoredValue.Header, count: Int)? {
    try find(namespace, key, upTo: 0).map { ($0.header, $0.part.total - $0.header.length) }
  }

  /// Returns the stored form of a value, which avoids copying a long payload.
  mutating func record(
    namespace: Bytes, key: Bytes
  ) throws(CommandError) -> (header: StoredValue.Header, bytes: Bytes)? {
    try find(namespace, key, upTo: .max).map { ($0.header, $0.part.bytes) }
  }

  /// Returns the bytes in `range` of a value's payload, which follows `header`.
  mutating func payload(
    _ range: Range<Int>, behind header: StoredValue.Header, namespace: Bytes, key: Bytes
  ) throws(CommandError) -> Bytes {
    try meter.charge(WorkMeter.lookupUnits + key.count + range.count)
    let place = range.lowerBound + header.length..<range.upperBound + header.length
    return backend.part(place, of: KeyLayout.storedKey(namespace: namespace, key: key))?.bytes ?? []
  }

  /// Returns the header of a value, and its stored form up to at least `length` bytes of payload.
  mutating func find(
    _ namespace: Bytes, _ key: Bytes, upTo length: Int
  ) throws(CommandError) -> (header: StoredValue.Header, part: ValuePart)? {
    try meter.charge(WorkMeter.lookupUnits + key.count)
    let end = length < .max - StoredValue.headRange.count ? length + StoredValue.headRange.count : .max
    let stored = KeyLayout.storedKey(namespace: namespace, key: key)
    guard let part = backend.part(0..<end, of: stored) else { return nil }
    try meter.note(loaded: part.total, at: stored)
    guard let header = live(part.bytes) else {
      // An expired value is copied too. The charge for the lookup covers a short one.
      try meter.charge(part.bytes.count - WorkMeter.lookupUnits)
      return nil
    }
    try meter.charge(part.bytes.count)
    try meter.gather(part.bytes.count)
    return (header, part)
  }
}

// MARK: - Changing

extension Keyspace {
  /// Sets `key` to `value`, with the current index as its version. If the expiry isn't in the future, the key
  /// is removed instead.
  mutating func set(_ value: StoredValue, namespace: Bytes, key: Bytes) throws(CommandError) {
    try set(value.kind, value.payload[...], expiry: value.expiry, namespace: namespace, key: key)
  }

  /// Sets a key to a value whose payload is a slice.
  ///
  /// - Parameter isUpdate: Whether it replaces a short value that the command has already read.
  mutating func set(
    _ kind: StoredValue.Kind, _ payload: ArraySlice<UInt8>, expiry: UInt64?, isUpdate: Bool = false,
    namespace: Bytes,
    key: Bytes
  ) throws(CommandError) {
    try charge(setting: payload.count, expiry: expiry, isUpdate: isUpdate, namespace, key)
    let record = StoredValue.encoded(kind, payload, expiry: expiry, version: revision)
    changes.append((.set(record: record, expiry: expiry, namespace: namespace, key: key), command))
  }

  /// Sets the keys and strings that alternate in a request, after its name. They stay in the request until they are
  /// stored, because pending changes of their own would take six times its size.
  mutating func set(pairsOf request: Words, namespace: Bytes) throws(CommandError) {
    for index in stride(from: 2, to: request.count, by: 2) {
      try charge(
        setting: request.length(of: index), expiry: nil, isUpdate: false, namespace, request[index - 1])
    }
    changes.append((.setPairs(request, namespace: namespace), command))
  }

  private mutating func charge(
    setting bytes: Int, expiry: UInt64?, isUpdate: Bool, _ namespace: Bytes, _ key: Bytes
  )
    throws(CommandError)
  {
    try meter.charge((isUpdate ? WorkMeter.updateUnits : WorkMeter.changeUnits) + key.count + bytes)
    try meter.hold(WorkMeter.recordBytes + key.count + bytes)
    if !isUpdate { try chargeForUndo(namespace, key) }
    if !rules.limitsWork, expiry ?? .max > time { storedBytes &+= bytes }
  }

  /// Removes `key`.
  ///
  /// - Returns: Whether the key had an unexpired value.
  @discardableResult
  mutating func remove(namespace: Bytes, key: Bytes) throws(CommandError) -> Bool {
    let isThere = try contains(namespace: namespace, key: key)
    // The same command may have a pending change that sets the key.
    guard isThere || !changes.isEmpty || !rules.leavesExpiredKeys else { return false }
    try meter.charge(WorkMeter.changeUnits + key.count)
    try chargeForUndo(namespace, key)
    changes.append((.remove(namespace: namespace, key: key), command))
    return isThere
  }

  /// Removes a key whose members are already removed, or now belong to another key.
  mutating func removeRecord(namespace: Bytes, key: Bytes) throws(CommandError) {
    try meter.charge(WorkMeter.changeUnits + key.count)
    try chargeForUndo(namespace, key)
    changes.append((.remove(namespace: namespace, key: key, keepsMembers: true), command))
  }

  /// Removes all keys of `namespace`, or of all namespaces if it's nil.
  mutating func clear(namespace: Bytes?) throws(CommandError) {
    guard !backend.undoLog.isOpen || rules.undoesCheaply else { return try removeAll(in: namespace) }
    let count = namespace.map { self.count(namespace: $0) } ?? 0
    let single = count > Self.removedSingly ? 0 : count
    try meter.charge(WorkMeter.clearUnits + single * WorkMeter.changeUnits)
    changes.append((.clear(namespace: namespace), command))
  }

  /// Ends a command. Applies the pending changes, and makes those of a script permanent, unless it's part of a
  /// transaction.
  mutating func commit() {
    if case .some = transaction { return makeChanges() }
    // Nothing can fail from here on, so the pending changes needn't be recorded.
    if backend.undoLog.isOpen {
      backend.keepChanges()
      releaseEvents()
    }
    makeChanges()
  }

  /// Discards the pending changes, and undoes those of a script.
  mutating func rollBack() {
    if let transaction { return goBack(to: transaction) }
    forgetChanges()
    guard let start = backend.undoLog.start else { return }
    undo(to: start)
    backend.undoLog.close()
    releaseEvents()
  }

  /// Applies the pending changes.
  mutating func makeChanges() {
    guard !changes.isEmpty else { return }
    // There is nearly always one change, which can be applied without a copy.
    if changes.count == 1 { return make(changes.removeLast()) }
    for change in changes { make(change) }
    forgetChanges()
  }

  private mutating func make(_ pending: (change: Change, command: String)) {
    tally.keys += 1
    command = pending.command
    switch pending.change {
    case .set(let record, let expiry, let namespace, let key): store(record, expiry: expiry, namespace, key)
    case .remove(let namespace, let key, let keepsMembers):
      erase(namespace, key, keepsMembers: keepsMembers)
    case .clear(let namespace?): empty(namespace)
    case .clear(nil): emptyAll()
    case .setPairs(let request, let namespace):
      tally.keys += request.count / 2 - 1
      history.expect(request.count / 2, at: revision)
      for index in stride(from: 2, to: request.count, by: 2) {
        let record = StoredValue.encoded(.string, request.slice(index), expiry: nil, version: revision)
        store(record, expiry: nil, namespace, request[index - 1])
      }
    }
  }

  /// Discards the pending changes.
  mutating func forgetChanges() {
    guard !changes.isEmpty else { return }
    changes.removeAll(keepingCapacity: changes.count < 64)
  }

  /// The part of an old value that is read to get its header. For short values in memory, reading everything
  /// is cheaper than reading a part.
  private static var former: Range<Int> { 0..<512 }

  /// Stores a record immediately.
  mutating func store(_ record: Bytes, expiry: UInt64?, _ namespace: Bytes, _ key: Bytes) {
    if let expiry, expiry <= time {
      // RESTORE may have just added members, which no stored key refers to.
      if let id = StoredCollection.id(ofRecord: record) { garbage.add(id, of: namespace, in: &backend) }
      return erase(namespace, key)
    }
    let stored = KeyLayout.storedKey(namespace: namespace, key: key)
    let old = backend.exchange(record, for: stored, returning: Self.former)
    let oldHeader = old.flatMap { StoredValue.Header($0.bytes) }
    let oldExpiry = oldHeader?.expiry
    if let old { counts.remove(stored, old.total, expires: oldExpiry != nil, in: namespace) }
    counts.add(stored, record.count, expires: expiry != nil, in: namespace)
    if let id = old.flatMap({ StoredCollection.id(ofRecord: $0.bytes) }),
      id != StoredCollection.id(ofRecord: record)
    {
      garbage.add(id, of: namespace, in: &backend)
    }
    if let oldHeader, oldHeader.isExpired(at: time) { note(.expired, namespace, key) }
    let (oldDue, due) = (old.flatMap { ExpiryIndex.time(of: $0.bytes) }, ExpiryIndex.time(of: record))
    if oldDue != due {
      if let oldDue { ExpiryIndex.remove(stored, at: oldDue, in: &backend) }
      if let due { expiries.add(stored, at: due, in: &backend) }
    }
    if old == nil { NamespaceCounts.add(1, to: namespace, in: &backend) }
    note(.put(record: record), namespace, key, isNew: oldHeader?.isExpired(at: time) ?? true)
  }

  /// Removes a key immediately, even if it has expired.
  mutating func erase(_ namespace: Bytes, _ key: Bytes, keepsMembers: Bool = false) {
    let stored = KeyLayout.storedKey(namespace: namespace, key: key)
    guard let old = backend.part(StoredValue.headRange, of: stored) else { return }
    let header = StoredValue.Header(old.bytes)
    if let due = ExpiryIndex.time(of: old.bytes) { ExpiryIndex.remove(stored, at: due, in: &backend) }
    backend.delete(stored)
    if rules.notesRemovals { RemovedKeys.note(stored, version: header?.version ?? 0, in: &backend) }
    if !keepsMembers, let id = StoredCollection.id(ofRecord: old.bytes) {
      garbage.add(id, of: namespace, in: &backend)
    }
    counts.remove(stored, old.total, expires: header?.expiry != nil, in: namespace)
    NamespaceCounts.add(-1, to: namespace, in: &backend)
    let wasThere = header.map { !$0.isExpired(at: time) } ?? false
    note(wasThere ? .deleted : .expired, namespace, key)
  }
}

// MARK: - Undoing

extension Keyspace {
  /// Starts to apply changes immediately, and to record them so that they can be undone if the command is
  /// rejected. For a script, this includes the changes of all its commands.
  mutating func beginUndo() {
    guard !backend.undoLog.isOpen else { return }
    backend.undoLog.open(in: surroundings)
    history.hold()
    messages.hold()
  }

  private mutating func releaseEvents() {
    history.release()
    messages.release()
  }

  /// Starts a transaction. Until it ends, its commands can be undone.
  mutating func beginTransaction() {
    beginUndo()
    transaction = mark
  }

  /// Starts a command that can fail after it has changed something. In a transaction, that undoes only this command.
  mutating func beginCommand() { if case .some = transaction { transaction = mark } }

  /// Makes all changes of the transaction permanent, or undoes them.
  mutating func endTransaction(isKept: Bool) {
    transaction = nil
    if isKept { commit() } else { rollBack() }
  }

  /// The current position among the changes that can be undone.
  var mark: UndoLog.Mark {
    mutating get { backend.undoLog.mark(in: surroundings) }
  }

  private var surroundings: UndoLog.Surroundings {
    UndoLog.Surroundings(counts: counts, changes: history.end, messages: messages.end)
  }

  /// Undoes all changes since a position, because a command of the script was rejected. The script continues.
  mutating func goBack(to mark: UndoLog.Mark) {
    forgetChanges()
    if backend.undoLog.hasChanges(since: mark) { undo(to: mark) }
  }

  /// Events are undone too. Counter-example to leaving them: a message is delivered, although the rest of its
  /// transaction was undone.
  private mutating func undo(to mark: UndoLog.Mark) {
    backend.undo(to: mark)
    counts = mark.surroundings.counts
    history.takeBack(to: mark.surroundings.changes)
    messages.takeBack(to: mark.surroundings.messages)
  }

  /// Charges for the old value of a key, which is kept in case the change is undone.
  mutating func chargeForUndo(_ namespace: Bytes, _ key: Bytes) throws(CommandError) {
    guard backend.undoLog.isOpen else { return }
    if !rules.undoesCheaply { try meter.charge(WorkMeter.lookupUnits) }
    let stored = KeyLayout.storedKey(namespace: namespace, key: key)
    if let former = backend.part(Self.former, of: stored) { try chargeForUndo(ofBytes: former.total) }
  }

  /// Charges for an old value of a known size.
  mutating func chargeForUndo(ofBytes count: Int) throws(CommandError) {
    try meter.charge(count)
    try meter.hold(count)
  }

  /// Removes keys one by one, because each removal may have to be undone.
  private mutating func removeAll(in namespace: Bytes?) throws(CommandError) {
    let names =
      namespace.map { [$0] }
      ?? NamespaceCounts.names(limit: meter.unitsLeft / WorkMeter.visitUnits + 1, in: backend)
    try meter.charge(names.count * WorkMeter.visitUnits)
    for namespace in names {
      var keys: [Bytes] = []
      try scanKeys(namespace: namespace) { key, _, _ in
        keys.append(key)
        return true
      }
      for key in keys { try remove(namespace: namespace, key: key) }
    }
  }
}
