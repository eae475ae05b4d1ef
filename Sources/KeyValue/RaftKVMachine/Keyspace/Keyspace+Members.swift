import RaftCore
import RaftStore

// Access to collections for commands. Members change immediately, and the changes are undone if the command
// is rejected in the end. The record of the key changes at the end of the command.

extension Keyspace {
  /// Notes the most members that a command or a transaction is about to add. Within a transaction or a script, it does nothing.
  @inline(__always)
  mutating func expect(additions: Int) {
    if !backend.undoLog.isOpen { (tally.expectedAdditions, tally.placedAdditions) = (additions, 0) }
  }

  /// Returns the collection of a key, or nil if the key is absent.
  ///
  /// - Throws: ``CommandError/wrongType`` if the key has a value of another kind.
  mutating func collection(
    _ kind: StoredValue.Kind, _ key: some ByteString, in namespace: Bytes
  ) throws(CommandError) -> StoredCollection? {
    // Swift would copy it for the return, unless it's taken from an optional.
    var collection: StoredCollection? = StoredCollection(kind, id: 0, namespace: namespace, key: key)
    var isRead = false
    let bytesMax =
      (kind == .stream ? rules.storesTrees : rules.packsCollections)
      ? PackedSmallCollection.bytesMax : StoredCollection.payloadBytes
    // Only a command's first collection gets the spare array. Otherwise, each would allocate as much as the largest.
    var spare = meter.hasGathered ? nil : spareRoot.take() ?? []
    defer { if let kept = spare.take() { spareRoot = kept } }
    let found = try find(namespace, key, upTo: bytesMax) { header, payload in
      if header.kind == kind {
        isRead = collection?.read(payload, expiry: header.expiry, spare: &spare) == true
      }
    }
    guard let found else { return nil }
    guard found.count <= bytesMax, isRead else { throw .wrongType }
    return collection.take()
  }

  /// Creates a collection. It replaces the key's current value when it's saved.
  mutating func newCollection(
    _ kind: StoredValue.Kind, _ key: some ByteString, in namespace: Bytes, mayPack: Bool = true
  ) throws(CommandError) -> StoredCollection {
    let isPacked = mayPack && kind != .stream && rules.packsCollections
    var collection = StoredCollection(kind, id: 0, namespace: namespace, key: key)
    if isPacked { collection.packed = PackedSmallCollection(kind) } else { try beginUnpacked(&collection) }
    collection.isNew = true
    return collection
  }

  /// Gives an empty collection the form for members that aren't packed.
  mutating func beginUnpacked(_ collection: inout StoredCollection) throws(CommandError) {
    if rules.storesTrees { collection.beginTree() }
    // The groups of a stream get records without a change of its key.
    if !collection.hasTree || collection.kind == .stream { try assignID(to: &collection) }
  }

  /// Gives a collection a number before its first record. Removing one without a number leaves no garbage to look for.
  mutating func assignID(to collection: inout StoredCollection) throws(CommandError) {
    if collection.id == 0 { collection.id = try nextCollectionID() }
  }

  /// Returns the number for a collection whose members get records.
  mutating func nextCollectionID() throws(CommandError) -> UInt64 {
    try meter.charge(WorkMeter.lookupUnits + WorkMeter.memberUnits)
    beginUndo()
    return takeCollectionID()
  }

  /// Does the same without a charge, for a change that can no longer fail.
  mutating func takeCollectionID() -> UInt64 {
    let id = backend.number(at: StoredTable.latestCollection.prefix) + 1
    backend.put(number: id, for: StoredTable.latestCollection.prefix)
    if id == 1, rules.storesTrees { LayoutMigrationCursor.move(to: nil, in: &self) }
    return id
  }

  /// Saves the record of a collection. If the collection is empty, the key is removed.
  mutating func save(_ collection: StoredCollection) throws(CommandError) {
    guard collection.count > 0 || collection.kind == .stream else {
      guard collection.staleScores != nil else {
        return try removeRecord(namespace: collection.namespace, key: collection.key)
      }
      try remove(namespace: collection.namespace, key: collection.key)
      return
    }
    // The record is replaced in place, and its fixed charge covers the copy of these fields for undoing.
    if collection.hasBuckets, rules.boundsPageCosts { meter.release(BucketTable.fieldBytes) }
    if collection.hasTree { return try set(withTree: collection) }
    if collection.isPacked {
      try set(
        collection.kind, collection.packed.bytes, expiry: collection.expiry, isUpdate: !collection.isNew,
        namespace: collection.namespace, key: collection.key)
      // The record replaces the former one, of which undoing keeps only the changed parts.
      let unchanged = collection.packed.unchangedBytes
      if unchanged > NodeBackend.copiedBytesMax { meter.release(unchanged - 256) }
      return
    }
    try set(
      collection.kind, collection.payload, expiry: collection.expiry, isUpdate: !collection.isNew,
      namespace: collection.namespace, key: collection.key)
  }

  /// Stores another layout of the same members at once, without a new version or an event.
  ///
  /// - Parameter formerBytes: The size of the record that has `value`.
  mutating func rewrite(
    _ value: StoredValue, ofBytes formerBytes: Int, as collection: StoredCollection, at stored: Bytes
  ) {
    var value = value
    value.payload = collection.payload.array
    let record = value.encoded
    backend.put(record, for: stored)
    counts.change(collection.namespace, keys: 0, bytes: record.count - formerBytes, expiring: 0)
    namespaces.count(NamespaceUsage(valueBytes: record.count - formerBytes), at: stored)
  }

  // MARK: - Member records

  /// Returns the value of a member's stored key.
  mutating func member(_ stored: some ByteString) throws(CommandError) -> Bytes? {
    var value: Bytes?
    try lendMember(stored) { value = $0.array }
    return value
  }

  /// Lends the value of a member's stored key to `read`, unless it's absent.
  mutating func lendMember(_ stored: some ByteString, to read: (BorrowedBytes) -> Void) throws(CommandError) {
    try meter.charge(WorkMeter.lookupUnits + stored.count)
    var loaded: Int?
    stored.lend { key in
      backend.seek(key, upTo: Self.eagerBytesMax) { value, total in
        loaded = total
        if total <= Self.eagerBytesMax { read(value) }
      }
    }
    guard let loaded else { return }
    try meter.charge(loaded)
    try meter.gather(loaded)
    if loaded > Self.eagerBytesMax { stored.lend { key in backend.seek(key) { value, _ in read(value) } } }
  }

  /// Whether a member exists at a stored key.
  mutating func hasMember(_ stored: some ByteString) throws(CommandError) -> Bool {
    try meter.charge(WorkMeter.lookupUnits + stored.count)
    guard let size = backend.size(of: stored) else { return false }
    try meter.note(loaded: size, at: stored)
    return true
  }

  /// Sets the value of a member's stored key.
  ///
  /// - Parameter isAbsent: Whether the caller knows that there is none, which saves a look-up.
  /// - Returns: The size of the previous value; nil if there was none.
  @discardableResult
  mutating func setMember(_ stored: some ByteString, to value: some ByteString, isAbsent: Bool = false)
    throws(CommandError)
    -> Int?
  {
    guard !isAbsent else {
      try addMember(stored, value, units: WorkMeter.memberUnits)
      return nil
    }
    try meter.charge(copying: WorkMeter.memberUnits + stored.count + value.count)
    beginUndo()
    var former: Int?
    backend.exchange(value, for: stored) { former = $1 }
    count(memberBytes: value.count - (former ?? -stored.count), at: stored)
    try meter.charge(former ?? 0)
    try noteChange(of: stored, holding: value.count + (former ?? 0))
    tally.undoBytes &+= former ?? 0
    return former
  }

  /// Adds a member at a stored key that isn't in use.
  mutating func addMember(
    _ stored: some ByteString, _ value: some ByteString, units: Int = WorkMeter.newMemberUnits
  )
    throws(CommandError)
  {
    try meter.charge(copying: units + stored.count + value.count)
    beginUndo()
    backend.put(value, for: stored, isAbsent: true)
    count(memberBytes: stored.count + value.count, at: stored)
    try noteChange(of: stored, holding: value.count)
  }

  /// Removes the member at a stored key.
  ///
  /// - Returns: The removed value; nil if there was none.
  @discardableResult
  mutating func removeMember(_ stored: some ByteString) throws(CommandError) -> Bytes? {
    try meter.charge(WorkMeter.memberUnits + stored.count)
    beginUndo()
    guard let former = stored.lend({ backend.take($0) }) else { return nil }
    count(memberBytes: -stored.count - former.count, at: stored)
    try meter.charge(former.count)
    try noteChange(of: stored, holding: former.count)
    tally.undoBytes &+= WorkMeter.recordBytes &+ stored.count &+ former.count
    tally.removedBytes &+= former.count
    return former
  }

  /// Removes all records of a section whose keys start with a prefix. Many go as one range, of which undoing needs no copy.
  mutating func removeMembers(
    in section: StoredCollection.RecordKind, of collection: StoredCollection, prefix: Bytes
  )
    throws(CommandError)
  {
    var (first, bytes) = ([Bytes](), 0)
    try visitStored(section, of: collection, from: prefix, to: prefix.afterAllWithPrefix) { stored, value in
      if first.count < Self.removedSingly { first.append(stored) }
      bytes += stored.count + value.count
      return true
    }
    let start = collection.stored(section, prefix).array
    guard first.count == Self.removedSingly, let end = start.afterAllWithPrefix else {
      for stored in first { try removeMember(stored) }
      return
    }
    try meter.charge(WorkMeter.clearUnits)
    beginUndo()
    counts.change(bytes: -bytes)
    if namespaces.isMeasuring {
      // The measuring may have reached only some of the records.
      backend.scan(from: start, to: end, upTo: 0) { stored, value in
        namespaces.count(NamespaceUsage(memberBytes: -stored.count - value.total), at: stored)
        return true
      }
    } else {
      namespaces.count(NamespaceUsage(memberBytes: -bytes), at: start)
    }
    backend.delete(from: start, to: end)
  }

  /// Counts a change in the size of a member's record.
  @inline(__always)
  mutating func count(memberBytes change: Int, at stored: some ByteString) {
    counts.change(bytes: change)
    namespaces.count(NamespaceUsage(memberBytes: change), at: stored)
  }

  private mutating func noteChange(of stored: some ByteString, holding bytes: Int) throws(CommandError) {
    tally.members += 1
    try meter.hold(WorkMeter.recordBytes + stored.count + bytes)
  }

  /// Visits the items of a section in key order, until `visit` returns false. `visit` receives the part of
  /// the stored key after the section, and the value.
  ///
  /// - Parameters:
  ///   - lower: The start of the range, without the section.
  ///   - upper: The end of the range; nil for the end of the section.
  ///   - valueBytes: The number of bytes to read of each value.
  mutating func visit(
    _ section: StoredCollection.RecordKind, of collection: StoredCollection, from lower: Bytes = [],
    to upper: Bytes? = nil, valueBytes: Int = .max,
    _ visit: (ArraySlice<UInt8>, Bytes) throws(CommandError) -> Bool
  ) throws(CommandError) {
    guard !collection.pagesHold(section) else {
      return try lendItems(section, of: collection, from: lower, to: upper, valueBytes: valueBytes) {
        rest, value throws(CommandError) in try visit(rest.slice, value.array)
      }
    }
    let offset = collection.restOffset
    try visitStored(section, of: collection, from: lower, to: upper, valueBytes: valueBytes) {
      stored, value throws(CommandError) in try visit(stored[offset...], value)
    }
  }

  /// Does the same without copies.
  ///
  /// - Parameter keepsBuckets: Whether the items of buckets count toward the memory of the command.
  mutating func lendItems(
    _ section: StoredCollection.RecordKind, of collection: StoredCollection, from lower: Bytes = [],
    to upper: Bytes? = nil, valueBytes: Int = .max, keepsBuckets: Bool = true, _ visit: TreeReader.Visitor
  ) throws(CommandError) {
    if section == .members, let stale = collection.staleScores {
      return try stale.visit(collection, from: lower, &self) { key, value throws(CommandError) in
        try visit(key, value.part(upTo: valueBytes))
      }
    }
    try lendStoredItems(
      section, of: collection, from: lower, to: upper, valueBytes: valueBytes, keepsBuckets: keepsBuckets,
      visit)
  }

  /// Does the same, and includes any ``StaleScores``.
  mutating func lendStoredItems(
    _ section: StoredCollection.RecordKind, of collection: StoredCollection, from lower: Bytes = [],
    to upper: Bytes? = nil, valueBytes: Int = .max, keepsBuckets: Bool = true, _ visit: TreeReader.Visitor
  ) throws(CommandError) {
    if section == .members, collection.buckets.count > 0 {
      assert(upper == nil, "no command reads a range of hashes")
      return try UnorderedMemberStorage.visit(
        collection, from: lower, valueBytes: valueBytes, keepsBuckets: keepsBuckets, &self, visit)
    }
    let isBounded = upper != nil
    let hasRecords = try lower.borrow(with: upper ?? []) { start, end throws(CommandError) in
      try TreeReader.visit(
        section, of: collection, from: start, below: isBounded ? end : nil, loadsValues: valueBytes > 0, &self
      ) {
        key, value throws(CommandError) in
        if isBounded, key.order(against: end) >= 0 { return false }
        return try visit(key, value.part(upTo: valueBytes))
      }
    }
    guard hasRecords else { return }
    let offset = collection.restOffset
    try visitStored(section, of: collection, from: lower, to: upper, valueBytes: valueBytes) {
      stored, value throws(CommandError) in try stored[offset...].borrow(with: value, visit)
    }
  }

  /// Visits only the records of a section, with their whole stored keys.
  ///
  /// - Parameter isKept: Whether the records count toward the memory of the command.
  mutating func visitStored(
    _ section: StoredCollection.RecordKind, of collection: StoredCollection, from lower: Bytes = [],
    to upper: Bytes? = nil, valueBytes: Int = .max, isKept: Bool = true,
    _ visit: (Bytes, Bytes) throws(CommandError) -> Bool
  ) throws(CommandError) {
    try meter.charge(WorkMeter.lookupUnits)
    if let upper, !lower.lexicographicallyPrecedes(upper) { return }
    var (meter, failure) = (exchange(&meter, with: WorkMeter()), CommandError?.none)
    var end = collection.stored(section, upper ?? []).array
    if upper == nil { end[end.count - 1] += 1 }
    let isKept = isKept && collection.kind != .list
    var undrawnBytes = 0
    let isWanted = backend.scanWhileWanted(
      from: collection.stored(section, lower).array, to: end, upTo: valueBytes
    ) { stored, value in
      do throws(CommandError) {
        try meter.charge(WorkMeter.visitUnits + stored.count + value.bytes.count)
        try meter.note(loaded: value.total, at: stored)
        // Commands search through lists without keeping their elements.
        if isKept {
          try meter.gather(stored.count + value.bytes.count)
        } else {
          undrawnBytes += value.bytes.count
        }
        // But COPY does keep them.
        if undrawnBytes >= WorkMeter.drawBytes { try meter.makeRoom(for: exchange(&undrawnBytes, with: 0)) }
        return try visit(stored, value.bytes)
      } catch {
        failure = error
        return false
      }
    }
    self.meter = meter
    if let failure { throw failure }
    if !isWanted { try self.meter.charge(.max) }
  }
}
