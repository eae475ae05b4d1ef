import RaftCore
import RaftStore

// Access to collections for commands. Members change immediately, and the changes are undone if the command
// is rejected in the end. The record of the key changes at the end of the command.

extension Keyspace {
  /// Returns the collection of a key, or nil if the key is absent.
  ///
  /// - Throws: ``CommandError/wrongType`` if the key has a value of another kind.
  mutating func collection(
    _ kind: StoredValue.Kind, _ key: Bytes, in namespace: Bytes
  ) throws(CommandError) -> StoredCollection? {
    guard let (header, part) = try find(namespace, key, upTo: StoredCollection.payloadBytes) else {
      return nil
    }
    guard header.kind == kind,
      let collection = StoredCollection(
        kind, part.bytes, from: header.length, expiry: header.expiry, namespace: namespace, key: key)
    else {
      throw .wrongType
    }
    return collection
  }

  /// Returns the collection of a key, or a new one without members.
  mutating func collectionToFill(
    _ kind: StoredValue.Kind, _ key: Bytes, in namespace: Bytes
  ) throws(CommandError) -> StoredCollection {
    if let found = try collection(kind, key, in: namespace) { return found }
    return try newCollection(kind, key, in: namespace)
  }

  /// Creates a collection. It replaces the key's current value when it's saved.
  mutating func newCollection(
    _ kind: StoredValue.Kind, _ key: Bytes, in namespace: Bytes
  ) throws(CommandError) -> StoredCollection {
    try meter.charge(WorkMeter.lookupUnits + WorkMeter.memberUnits)
    beginUndo()
    let id = latestCollection + 1
    var bytes: Bytes = []
    bytes.append(littleEndian: id)
    backend.put(bytes, for: KeyLayout.collectionCountKey)
    var collection = StoredCollection(kind, id: id, namespace: namespace, key: key)
    collection.isNew = true
    return collection
  }

  /// Saves the record of a collection. If the collection is empty, the key is removed.
  mutating func save(_ collection: StoredCollection) throws(CommandError) {
    guard collection.count > 0 || collection.kind == .stream else {
      return try removeRecord(namespace: collection.namespace, key: collection.key)
    }
    try set(
      collection.kind, collection.payload[...], expiry: collection.expiry, isUpdate: !collection.isNew,
      namespace: collection.namespace, key: collection.key)
  }

  // MARK: - Member records

  /// Returns the value of a member's stored key.
  mutating func member(_ stored: Bytes) throws(CommandError) -> Bytes? {
    try meter.charge(WorkMeter.lookupUnits + stored.count)
    guard let value = backend.get(stored) else { return nil }
    try meter.charge(value.count)
    return value
  }

  /// Whether a member exists at a stored key.
  mutating func hasMember(_ stored: Bytes) throws(CommandError) -> Bool {
    try meter.charge(WorkMeter.lookupUnits + stored.count)
    guard let part = backend.part(0..<0, of: stored) else { return false }
    try meter.note(loaded: part.total, at: stored)
    return true
  }

  /// Sets the value of a member's stored key.
  ///
  /// - Returns: The previous value; nil if there was none.
  @discardableResult
  mutating func setMember(_ stored: Bytes, to value: Bytes) throws(CommandError) -> Bytes? {
    try meter.charge(WorkMeter.memberUnits + stored.count + value.count)
    beginUndo()
    let former = backend.replace(value, for: stored)
    counts.change(bytes: value.count - (former?.count ?? -stored.count))
    try meter.charge(former?.count ?? 0)
    return former
  }

  /// Adds a member at a stored key that isn't in use.
  mutating func addMember(_ stored: Bytes, _ value: Bytes, units: Int = WorkMeter.newMemberUnits)
    throws(CommandError)
  {
    try meter.charge(units + stored.count + value.count)
    beginUndo()
    backend.add(value, for: stored)
    counts.change(bytes: stored.count + value.count)
  }

  /// Removes the member at a stored key.
  ///
  /// - Returns: The removed value; nil if there was none.
  @discardableResult
  mutating func removeMember(_ stored: Bytes) throws(CommandError) -> Bytes? {
    try meter.charge(WorkMeter.memberUnits + stored.count)
    beginUndo()
    guard let former = backend.replace(nil, for: stored) else { return nil }
    counts.change(bytes: -stored.count - former.count)
    try meter.charge(former.count)
    return former
  }

  /// Visits the records of a table in key order, until `visit` returns false. `visit` receives the part of
  /// the stored key after the table, and the value.
  ///
  /// - Parameters:
  ///   - lower: The start of the range, without the table.
  ///   - upper: The end of the range; nil for the end of the table.
  ///   - valueBytes: The number of bytes to read of each value.
  mutating func visit(
    _ table: StoredCollection.Table, of collection: StoredCollection, from lower: Bytes = [],
    to upper: Bytes? = nil, valueBytes: Int = .max,
    _ visit: (ArraySlice<UInt8>, Bytes) throws(CommandError) -> Bool
  ) throws(CommandError) {
    try meter.charge(WorkMeter.lookupUnits)
    if let upper, !lower.lexicographicallyPrecedes(upper) { return }
    var (meter, failure) = (exchange(&meter, with: WorkMeter()), CommandError?.none)
    var end = upper.map { collection.stored(table, $0) } ?? collection.stored(table)
    if upper == nil { end[end.count - 1] += 1 }
    let offset = collection.restOffset
    backend.scan(from: collection.stored(table, lower), to: end, upTo: valueBytes) { stored, value in
      do throws(CommandError) {
        try meter.charge(WorkMeter.visitUnits + stored.count + value.bytes.count)
        try meter.note(loaded: value.total, at: stored)
        return try visit(stored[offset...], value.bytes)
      } catch {
        failure = error
        return false
      }
    }
    self.meter = meter
    if let failure { throw failure }
  }

  // MARK: - Copying

  /// Copies the collection of a key to another key.
  ///
  /// - Returns: Whether there was anything to copy.
  mutating func copy(
    _ key: Bytes, in namespace: Bytes, to target: Bytes, in other: Bytes
  ) throws(CommandError) -> Bool {
    guard let value = try value(namespace: namespace, key: key) else { return false }
    guard let source = StoredCollection(value, namespace: namespace, key: key) else {
      try set(value, namespace: other, key: target)
      return true
    }
    var copy = try newCollection(source.kind, target, in: other)
    (copy.count, copy.first, copy.expiry) = (source.count, source.first, source.expiry)
    copy.details = source.details
    (copy.isLarge, copy.isOfIntegers, copy.hasBlocks) = (
      source.isLarge, source.isOfIntegers, source.hasBlocks
    )
    for table in StoredCollection.Table.allCases {
      var records: [(rest: Bytes, value: Bytes)] = []
      try visit(table, of: source) { rest, value in
        records.append((Bytes(rest), value))
        return true
      }
      for record in records { try setMember(copy.stored(table, record.rest), to: record.value) }
    }
    try save(copy)
    return true
  }

  // MARK: - Members of removed collections

  /// The number of the newest collection; 0 if there was none.
  private var latestCollection: UInt64 {
    let bytes = backend.get(KeyLayout.collectionCountKey) ?? []
    return bytes.count == 8 ? bytes.littleEndian(at: 0) : 0
  }

  /// Marks the members of a collection for removal.
  mutating func discardMembers(of id: UInt64, in namespace: Bytes) {
    backend.put([], for: KeyLayout.garbageKey(of: id, in: namespace))
    mayHaveGarbage = true
  }

  /// Marks all members in a namespace for removal. Later collections have higher numbers, and aren't
  /// affected.
  mutating func discardAllMembers(in namespace: Bytes) {
    guard latestCollection > 0 else { return }
    backend.put([1], for: KeyLayout.garbageKey(of: latestCollection, in: namespace))
    mayHaveGarbage = true
  }

  /// Returns the first records of collections that are marked for removal.
  private func garbage(limit: Int) -> [(key: Bytes, isAllBefore: Bool)] {
    guard mayHaveGarbage else { return [] }
    var found: [(key: Bytes, isAllBefore: Bool)] = []
    backend.scan(from: KeyLayout.garbage.lower, to: KeyLayout.garbage.upper) { key, value in
      found.append((key, !value.isEmpty))
      return found.count < limit
    }
    return found
  }

  /// Whether members of removed collections remain.
  var hasGarbage: Bool { !garbage(limit: 1).isEmpty }

  /// Removes up to `limit` members of removed collections.
  ///
  /// Counter-example to removing them all at once: a client deletes a set of ten million members, and no node
  /// responds for seconds.
  ///
  /// Counter-example to taking one collection at a time: 100,000 sessions expire, and their
  /// hashes use memory for another half an hour.
  mutating func reclaimMembers(limit: Int) {
    // Finding the members of a collection takes as long as removing several of them.
    let marks = garbage(limit: limit / 4)
    if marks.isEmpty { mayHaveGarbage = false }
    var left = limit
    for mark in marks {
      guard let (id, namespace) = KeyLayout.splitGarbageKey(mark.key) else { return }
      let lower = KeyLayout.memberPrefix(of: mark.isAllBefore ? 0 : id, in: namespace)
      let upper = KeyLayout.memberPrefix(of: id, in: namespace).afterAllWithPrefix
      var (keys, bytes) = ([Bytes](), 0)
      backend.scan(from: lower, to: upper, upTo: 0) { key, value in
        keys.append(key)
        bytes += key.count + value.total
        // A database loads each value that the scan passes, so a long one counts as many members.
        left -= 1 + (key.count + value.total) / 4_096
        return left > 0
      }
      for key in keys { backend.delete(key) }
      counts.change(bytes: -bytes)
      guard left > 0 else { return }
      backend.delete(mark.key)
    }
  }
}

extension StoredCollection? {
  /// Returns the existing collection, or a new one.
  func orNew(
    _ kind: StoredValue.Kind, _ key: Bytes, in namespace: Bytes, _ store: inout Keyspace
  ) throws(CommandError) -> StoredCollection {
    if let self { return self }
    return try store.newCollection(kind, key, in: namespace)
  }
}
