import RaftCore
import RaftStateMachine
import RaftStore
import RaftText

// MARK: - Counting

extension Keyspace {
  /// Returns the number of keys in `namespace`, including expired ones that are not removed yet.
  ///
  /// - Complexity: O(log n).
  package func count(namespace: Bytes) -> Int { NamespaceKeyCounts.count(of: namespace, in: backend) }

  /// The namespaces that have keys, in the order of their bytes.
  package var namespaceNames: [Bytes] { NamespaceKeyCounts.names(limit: .max, in: backend) }
}

// MARK: - Expiring

extension Keyspace {
  /// The earliest expiry of any key, even if it has already passed.
  package var nextExpiry: UInt64? { expiries.earliest(in: backend) }

  /// Counts a key that has expired, for `INFO`.
  mutating func countExpiry(of stored: BorrowedBytes) {
    counts.expired &+= 1
    guard namespaces.hasOwners, let name = KeyLayout.splitNamespace(stored.array)?.namespace,
      namespaces[name]?.isOwned == true
    else { return }
    activity.note(expiryIn: name)
  }

  /// Lists a stored key in the ``ExpiryIndex``. The caller counts the record.
  @inline(__always)
  mutating func index(_ stored: BorrowedBytes, at expiry: UInt64) {
    if expiries.mayBeStale { takeOverStaleExpiry(expiry, of: stored) }
    expiries.add(stored, at: expiry, in: &backend)
  }

  /// An import after a flush gives the same keys the same expiries, whose records would then count twice.
  @inline(never)
  private mutating func takeOverStaleExpiry(_ expiry: UInt64, of stored: BorrowedBytes) {
    guard backend.size(of: ExpiryIndex.key(at: expiry, of: stored.array)) != nil else { return }
    counts.indexBytes &-= ExpiryIndex.recordBytes(of: stored)
  }

  mutating func remove(staleExpiry expiry: UInt64, of stored: Bytes) {
    ExpiryIndex.remove(stored, at: expiry, in: &backend)
    counts.indexBytes &-= ExpiryIndex.recordBytes(of: stored)
  }

  /// Moves the expiry of a stored key that is no collection. Its version stays, and no event reports the change.
  mutating func postponeExpiry(of stored: Bytes, by delay: UInt64) {
    guard let record = backend.get(stored), var header = StoredValue.Header(record), let old = header.expiry,
      case (let new, false) = old.addingReportingOverflow(delay)
    else { return }
    header.expiry = new
    backend.put(header.record(with: record[header.length...]).array, for: stored)
    stored.lend {
      ExpiryIndex.remove($0, at: old, in: &backend)
      index($0, at: new)
    }
  }

  /// Removes expired keys and fields, starting with the earliest expiry.
  ///
  /// - Returns: The number of entries removed from the expiry table, at most `limit`.
  @discardableResult
  package mutating func reclaimExpired(limit: Int) -> Int {
    guard limit > 0, expiries.mayHaveExpired(at: time) else { return 0 }
    let expired = expiries.takeExpired(at: time, limit: limit, in: backend)
    for (expiry, stored) in expired {
      let found = backend.part(StoredValue.headRange, of: stored)?.bytes ?? []
      guard ExpiryIndex.time(of: found) == expiry, let (namespace, key) = KeyLayout.split(stored) else {
        // The key is absent, or has a different expiry.
        remove(staleExpiry: expiry, of: stored)
        continue
      }
      if live(found) == nil {
        erase(namespace, key)
      } else {
        // If fields with the same expiry are left, the key stays where it is in the index, and must be found again.
        expiries.add(stored, at: expiry, in: &backend)
        reclaimFields(of: key, in: namespace, limit: limit / expired.count)
      }
    }
    return expired.count
  }
}

// MARK: - Clearing

extension Keyspace {
  /// The maximum number of keys that are removed one by one when a namespace is cleared.
  static var removedSingly: Int { 1_000 }

  /// Removes all keys of a namespace, or of all if it's nil, and notes that for the node's log.
  mutating func flush(_ namespace: Bytes?) {
    let before = counts.keys
    keepPages(in: namespace)
    if namespaces.keepsVersions { VersionRecorder.recordFlush(of: namespace, &self) }
    if let namespace { empty(namespace) } else { emptyAll() }
    let keys = before - counts.keys
    notableActions.add(
      .flush, keys: max(keys, 0),
      "flushed \(namespace.map { "namespace \($0.quotedName)" } ?? "all namespaces") "
        + "(\(keys) \(keys == 1 ? "key" : "keys"))")
  }

  /// Removes all keys of `namespace`.
  ///
  /// - Complexity: O(log n). It is O(keys of the namespace) below feature level 10, and for a large named namespace without a
  ///   measured ``NamespaceRecord``.
  mutating func empty(_ namespace: Bytes) {
    let count = count(namespace: namespace)
    if count > Self.removedSingly, NamespaceKeyCounts.names(limit: 2, in: backend).count == 1 {
      return emptyAll(noting: namespace)
    }
    let range = KeyLayout.range(of: namespace)
    noteRemovals(from: range.lower, to: range.upper, in: namespace)
    if count > Self.removedSingly {
      let recorded = namespaces[namespace].flatMap { $0.isMeasured ? $0.usage.valueBytes : nil }
      let bytes =
        counts.bytes(of: namespace, keys: count) ?? recorded
        ?? counts.measure(namespace, keys: count, in: backend)
      if rules.isolatesNamespaces {
        ExpiryIndexCleanupCursor.add(namespace, to: &self)
      } else {
        counts.indexBytes &-= ExpiryIndex.removeAll(in: range, keys: count, in: &backend)
      }
      backend.delete(from: range.lower, to: range.upper)
      counts.clear(namespace, keys: count, bytes: bytes)
    } else {
      var (keys, bytes, indexBytes) = ([Bytes](), 0, 0)
      backend.scan(from: range.lower, to: range.upper, upTo: StoredValue.headRange.count) { stored, value in
        keys.append(stored)
        bytes += stored.count + value.total
        if let expiry = ExpiryIndex.time(of: value.bytes) {
          keys.append(ExpiryIndex.key(at: expiry, of: stored))
          indexBytes += ExpiryIndex.recordBytes(of: stored)
        }
        return true
      }
      // Undo keeps a copy of each value that is removed by itself, and 500 values can have 16 GiB.
      let isRange = backend.undoLog.isOpen && bytes > 1 << 20
      for key in keys where !isRange || StoredTable(of: key) != .values { backend.delete(key) }
      if isRange { backend.delete(from: range.lower, to: range.upper) }
      counts.clear(namespace, keys: count, bytes: counts.bytes(of: namespace, keys: count) ?? bytes)
      counts.indexBytes &-= indexBytes
    }
    discardCollections(of: namespace)
    namespaces.clearValues(of: namespace)
    NamespaceKeyCounts.set(0, of: namespace, in: &backend)
    if count > 0 { counts.indexBytes &-= NamespaceKeyCounts.recordBytes(of: namespace) }
    note(.cleared, namespace, Bytes())
  }

  /// Removes all keys of all namespaces.
  mutating func emptyAll(noting namespace: Bytes? = nil) {
    noteRemovals(from: StoredTable.values.prefix, to: StoredTable.values.end, in: namespace)
    backend.delete(from: StoredTable.values.prefix, to: StoredTable.keyCounts.end)
    backend.delete(from: StoredTable.members.prefix, to: StoredTable.latestCollection.end)
    if rules.ownsGarbage {
      backend.delete(from: StoredTable.garbageQueues.prefix, to: StoredTable.garbageQueues.end)
    }
    counts.clear()
    namespaces.clearAll()
    if namespaces.keepsVersions {
      counts.change(bytes: namespaces.records.reduce(0) { $0 &+ $1.usage.versionBytes })
    }
    note(.cleared, namespace, Bytes())
  }

  /// Removes the scripts and functions of a namespace.
  mutating func removeCode(of namespace: Bytes) {
    let code = KeyLayout.range(of: namespace, in: .namespaceCode)
    backend.delete(from: code.lower, to: code.upper)
    namespaces.set(functionBytes: 0, of: namespace)
    namespaces.set(scriptBytes: 0, of: namespace)
  }

  /// Notes for WATCH that a range is about to be removed, whose keys are those of one namespace, or of any if it's nil.
  private mutating func noteRemovals(from lower: Bytes, to upper: Bytes, in namespace: Bytes?) {
    guard rules.notesRemovals else { return }
    KeyTombstones.note(
      from: lower, to: upper, of: rules.isolatesNamespaces ? namespace : nil, at: revision, in: &backend)
  }
}

// MARK: - Scanning

extension Keyspace {
  /// Visits the unexpired keys of `namespace` in the order of their bytes, until `visit` returns false. It
  /// starts at `lower`, and ends before `upper` unless that is nil.
  mutating func scanKeys(
    namespace: Bytes, from lower: Bytes = [], to upper: Bytes? = nil,
    _ visit: (BorrowedBytes, StoredValue.Header, inout WorkMeter) throws(CommandError) -> Bool
  ) throws(CommandError) {
    if let upper, !lower.lexicographicallyPrecedes(upper) { return }
    try meter.charge(WorkMeter.lookupUnits)
    let range = KeyLayout.range(of: namespace)
    var (meter, failure) = (exchange(&meter, with: WorkMeter()), CommandError?.none)
    var reading = reading
    // A closure that used `self` would get a copy of the whole keyspace.
    let time = time
    let isWanted = backend.scanWhileWanted(
      from: range.lower + lower, to: upper.map { range.lower + $0 } ?? range.upper,
      upTo: StoredValue.headRange.count
    ) { stored, value in
      do throws(CommandError) {
        try meter.charge(WorkMeter.visitUnits + stored.count)
        try meter.note(loaded: value.total, at: stored)
        guard let header = StoredValue.Header(value.bytes), !header.isExpired(at: time) else { return true }
        reading.note(header, of: value.bytes)
        return try stored.borrow { stored throws(CommandError) in
          try visit(stored.part(from: range.lower.count), header, &meter)
        }
      } catch {
        failure = error
        return false
      }
    }
    self.meter = meter
    self.reading = reading
    if let failure { throw failure }
    if !isWanted { try self.meter.charge(.max) }
  }
}

// MARK: - Reporting

extension Keyspace {
  /// The size of all keys, values, members and indexes, as counted along the way.
  package var countedBytes: Int { counts.totalBytes }

  package var figures: KeyspaceFigures {
    var databases = (0..<NumberedDatabases.count).compactMap { number -> KeyspaceFigures.Database? in
      let keys = NumberedDatabases.namespace(of: number).map { count(namespace: $0) } ?? 0
      return keys == 0 ? nil : .init(number: number, keys: keys, expiring: counts.expiring[number])
    }
    for record in namespaces.records where record.usage.valueBytes > 0 {
      guard let number = NumberedDatabases.number(of: record.name, among: databaseCount),
        number >= NumberedDatabases.count
      else { continue }
      databases.append(
        .init(number: number, keys: count(namespace: record.name), expiring: record.usage.expiring))
    }
    var ownedKeys: [Bytes: Int] = [:]
    for record in namespaces.records where record.isOwned {
      ownedKeys[record.name] = count(namespace: record.name)
    }
    return KeyspaceFigures(
      databases: databases.sorted { $0.number < $1.number }, expired: counts.expired, changes: counts.changes,
      keys: counts.keys, evicted: counts.evicted, settings: StoredSettings.read(from: backend),
      namespaces: namespaces.records, activity: activity, ownedKeys: ownedKeys, bytes: countedBytes,
      claims: claims)
  }
}
