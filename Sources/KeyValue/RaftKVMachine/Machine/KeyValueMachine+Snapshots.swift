import RaftCore
import RaftStateMachine

extension KeyValueMachine {
  /// Writes all pairs in key order. Each pair is true, the key, and the value. False marks the end.
  public func snapshot(into writer: inout SnapshotWriter) {
    defer { writer.write(false) }
    keyspace.backend.scan(from: [], to: nil) { key, value in
      writer.write(true)
      writer.write(key)
      writer.write(sharing: value)
      return !writer.isAbandoned
    }
  }

  /// Replaces the data with the pairs of a snapshot, after checking each of them.
  ///
  /// - Throws: `MalformedBytes` if a pair is unreadable, or could not have been written by commands.
  public mutating func restore(from reader: inout SnapshotReader) throws(MalformedBytes) {
    var pairs = SnapshotPairLoader()
    while try reader.read(Bool.self) {
      let key = try reader.read(Bytes.self)
      let value = try reader.readShared()
      try pairs.take(key, value, into: &keyspace.backend)
      keyspace.counts.count(restored: key, value)
    }
    pairs.end(in: &keyspace.backend)
    keyspace.counts.indexBytes &+= pairs.staleBytes
    keyspace.loadTime()
    keyspace.loadNamespaces()
    users = UserTable(in: keyspace.backend)
    (memory, renewable) = (
      ReplicatedCommandMemoryBudget(in: keyspace.backend), OutageProtectedRenewableKeys()
    )
    keyspace.namespaces.mark(owned: users.ownedNamespaces)
    keepCounts()
  }
}

/// Adds the pairs of a snapshot to a store. It trusts only the values, the time, and the users, and derives
/// the expiry times and key counts from the values.
///
/// Counter-example: a checksum doesn't prove who made a file. A snapshot that claims 2^63 - 1 keys would
/// crash the node at the next key. One that lists an expiry for a missing key would make every later command
/// look for that key in vain.
private struct SnapshotPairLoader {
  private var last: Bytes?
  private var namespace: Bytes?
  private var count = 0
  private var userBytes = 0
  private var recordCount = 0
  private var hasStaleExpiries = false
  /// The size of the ``ExpiryIndexCleanupCursor``. All replicas must have the same ones, because they count toward the work of a tick.
  private(set) var staleBytes = 0

  mutating func take(_ key: Bytes, _ value: Bytes, into backend: inout NodeBackend) throws(MalformedBytes) {
    guard last.map({ $0.lexicographicallyPrecedes(key) }) ?? true else {
      throw MalformedBytes("the keys of the state are not in order", offset: 0)
    }
    last = key
    let isKnown: Bool
    switch StoredTable(of: key) {
    case .values: isKnown = try index(key, value, in: &backend)
    case .expiries where key == ExpiryIndexCleanupCursor.key:
      hasStaleExpiries = ExpiryIndexCleanupCursor(value) != nil
      isKnown = hasStaleExpiries
    case .expiries where hasStaleExpiries && backend.size(of: key) == nil:
      staleBytes &+= key.count
      isKnown = key.count > StoredTable.prefixBytes + 8 && value.isEmpty
    case .expiries, .keyCounts: return
    case .time where key == Keyspace.timeOffsetKey: isKnown = value.count == 8
    case .time: isKnown = key == StoredTable.time.prefix && Self.isNumber(value, upTo: Keyspace.latestTime)
    case .users:
      userBytes += value.count
      isKnown = userBytes <= UserTable.bytesMax && UserTable.isReadable(key, value)
    case .backups: isKnown = BackupState.isReadable(key, value)
    case .settings where key == StoredSettings.ownerlessKey: isKnown = UserTable.namespaces(in: value) != nil
    case .settings: isKnown = StoredSettings.isReadable(key, value)
    case .scripts: isKnown = StoredScripts(.shared).isReadable(key, value)
    // No content makes a command trap. Whether the records fit together isn't checked.
    case .members: isKnown = StoredCollection.isReadable(member: key)
    case .garbage: isKnown = LegacyGarbageList.item(key, value) != nil
    case .garbageQueues: isKnown = GarbageQueues.isReadable(key, value)
    case .latestCollection where LayoutMigrationCursor.keys.contains(key): isKnown = true
    // New collections get higher numbers.
    case .latestCollection:
      isKnown = key == StoredTable.latestCollection.prefix && Self.isNumber(value, upTo: 1 << 62 - 1)
    // The content isn't checked here, because a library is parsed again each time it runs.
    case .libraries, .functions: isKnown = key.count > StoredTable.prefixBytes
    case .removals: isKnown = KeyTombstones.isReadable(key, value)
    case .namespaces:
      recordCount += 1
      isKnown = recordCount <= NamespaceTable.countMax && NamespaceRecord(key: key, value: value) != nil
    case .namespaceCode: isKnown = Self.isCode(key, value)
    case .versions: isKnown = VersionLayout.isReadable(key, value, isValue: StoredValue.isReadable)
    case nil: isKnown = false
    }
    guard isKnown else {
      throw MalformedBytes("the state has a record that this version does not know", offset: 0)
    }
    backend.put(value, for: key)
  }

  /// Whether a pair is a record of a namespace's ``CodeScope``.
  private static func isCode(_ key: Bytes, _ value: Bytes) -> Bool {
    guard let (namespace, shared) = CodeScope.split(key) else { return false }
    return switch StoredTable(of: shared) {
    case .scripts: StoredScripts(.shared).isReadable(shared, value)
    case .libraries, .functions: shared.count > StoredTable.prefixBytes
    default: key == CodeScope.sizeKey(of: namespace) && value.count == 8
    }
  }

  private static func isNumber(_ value: Bytes, upTo limit: UInt64) -> Bool {
    value.count == 8 && value.littleEndian(at: 0) <= limit
  }

  /// Counts a value, and stores its expiry. Returns false if its key has no namespace.
  private mutating func index(_ key: Bytes, _ value: Bytes, in backend: inout NodeBackend)
    throws(MalformedBytes) -> Bool
  {
    guard let namespace = KeyLayout.split(key)?.namespace else { return false }
    guard StoredValue.isReadable(value) else {
      throw MalformedBytes("the value of a key of \(key.count) bytes is damaged", offset: 0)
    }
    if namespace != self.namespace {
      end(in: &backend)
      self.namespace = namespace
    }
    count += 1
    if let expiry = ExpiryIndex.time(of: value) {
      backend.put([], for: ExpiryIndex.key(at: expiry, of: key))
    }
    return true
  }

  /// Stores the key count of the last namespace.
  mutating func end(in backend: inout NodeBackend) {
    guard let namespace, count > 0 else { return }
    NamespaceKeyCounts.set(count, of: namespace, in: &backend)
    count = 0
  }
}
