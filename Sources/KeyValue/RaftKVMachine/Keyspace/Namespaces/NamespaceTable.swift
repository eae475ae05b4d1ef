import RaftCore
import RaftStore

/// The ``NamespaceRecord``s, in memory. A command changes them here, and ``store(in:)`` writes them when it ends.
///
/// A record costs each write a little, so only these namespaces get one: those with settings, and those whose size
/// ``KeyspaceStatistics`` doesn't know although a flush or `INFO` needs it at once. The latter are the large named namespaces, those
/// with owners, and the databases beyond the first sixteen.
struct NamespaceTable: Sendable {
  /// The number of records from which a large namespace gets none. A new value for a constant needs a new feature level.
  private static var largeCountMax: Int { 1_024 }
  /// The number of keys beyond which a namespace is large. It gets its record before a flush stops counting key by key.
  private static var largeKeys: Int { Keyspace.removedSingly - 64 }
  /// The most namespaces with owners.
  static var ownedCountMax: Int { 1_024 }
  /// The most records that commands can create.
  static var countMax: Int {
    largeCountMax + NamespaceSettings.countMax + NumberedDatabases.countMax + ownedCountMax
  }
  /// The records of data that one command or tick measures.
  private static var measuringBudget: Int { 2_000 }

  /// In the order of their names. A position is a *slot*, which is valid until the command ends.
  private(set) var records: [NamespaceRecord] = []
  private(set) var summary = NamespaceSettingsCache.empty
  /// The settings that namespaces inherit.
  private(set) var cluster = ClusterSettings()
  /// Every command looks at these, which is quicker than asking an array.
  private(set) var isEmpty = true
  private(set) var hasSettings = false
  private(set) var hasChanges = false
  private(set) var hasOwners = false
  private(set) var keepsVersions = false
  /// Whether this replica has seen keys in several namespaces, and the first of those. No result depends on them.
  private var hasSeenSeveral = false
  private var firstSeen: Bytes?
  var isShared: Bool { hasSeenSeveral || hasSettings || hasOwners }
  /// Whether ticks have records to measure.
  private(set) var isMeasuring = false
  /// The size of the functions and scripts of all records.
  private(set) var codeBytes = 0
  /// The totals of their limits.
  private(set) var room = ReservedRoom()
  /// The former usage of the slots that the command has changed, and its length at the latest mark.
  private var journal: [(slot: Int, usage: NamespaceUsage)] = []
  private var markedCount = 0
  /// The namespaces that get a record when the command ends.
  private var wanted: [Bytes] = []
  /// The start of the last stored key after its table, up to the end of its namespace, and the slot of that.
  private var latest: (start: Bytes, slot: Int?)?

  init() {}

  init(in backend: NodeBackend, inheriting cluster: ClusterSettings) {
    self.cluster = cluster
    backend.scan(from: StoredTable.namespaces.prefix, to: StoredTable.namespaces.end) { key, value in
      if let record = NamespaceRecord(key: key, value: value) { records.append(record) }
      return true
    }
    for slot in records.indices {
      records[slot].usage = records[slot].usage + CodeScope.usage(of: records[slot].name, in: backend)
    }
    let names = NamespaceKeyCounts.names(limit: 2, in: backend)
    (firstSeen, hasSeenSeveral) = (names.first, names.count > 1)
    reindex()
  }

  // MARK: - Looking up

  /// Returns the position of the first record whose name isn't before a namespace.
  private func position(of namespace: Bytes) -> Int {
    records.indices.partitionPoint { compare(records[$0].name, namespace) >= 0 }
  }

  func slot(of namespace: Bytes) -> Int? {
    let slot = position(of: namespace)
    return slot < records.count && records[slot].name == namespace ? slot : nil
  }

  subscript(namespace: Bytes) -> NamespaceRecord? { slot(of: namespace).map { records[$0] } }

  /// Returns the settings that apply to a slot, or to a namespace without one.
  func settings(at slot: Int?) -> ClusterSettings {
    slot.map { cluster.overridden(by: records[$0].settings) } ?? cluster
  }

  /// Returns whether a namespace is beyond its own limit, and no eviction can make room.
  func rejectsData(at slot: Int) -> Bool {
    records[slot].excessBytes > 0 && !records[slot].mayEvict(inheriting: cluster.policy)
  }

  /// Returns the number of versions that a slot keeps of each key; nil for none.
  func keptVersions(at slot: Int) -> Int? { records[slot].settings.keptVersions }

  /// Returns the slot of a namespace that keeps versions, and their number. It is mutating only so that the caller
  /// doesn't copy the table.
  @inline(never)
  mutating func keptVersions(of namespace: Bytes) -> (slot: Int, kept: Int)? {
    guard let slot = slot(of: namespace), let kept = keptVersions(at: slot) else { return nil }
    return (slot, kept)
  }

  var versionedSlots: [Int] { records.indices.filter { keptVersions(at: $0) != nil } }

  /// The slots that the command has changed, and whose versions exceed their limit.
  var slotsWithExcessVersions: [Int] {
    journal.compactMap { records[$0.slot].hasExcessVersions ? $0.slot : nil }.sorted().withoutRepeats
  }

  private mutating func slot(ofStored stored: BorrowedBytes) -> Int? {
    let rest = stored.part(from: StoredTable.prefixBytes)
    if let (start, slot) = latest, start.lend({ rest.part(upTo: $0.count).equals($0) }) { return slot }
    let key = stored.array
    guard let name = KeyLayout.splitNamespace(key) else { return nil }
    latest = (Bytes(key[StoredTable.prefixBytes..<name.rest.startIndex]), slot(of: name.namespace))
    return latest?.slot
  }

  // MARK: - Counting

  /// Counts a change of a value or a member. Returns whether its namespace has its own policy.
  @inline(__always) @discardableResult
  mutating func count(_ change: @autoclosure () -> NamespaceUsage, at stored: some ByteString) -> Bool {
    !isEmpty && stored.lend { add(change(), at: $0) }
  }

  @inline(never)
  private mutating func add(_ change: NamespaceUsage, at stored: BorrowedBytes) -> Bool {
    guard let slot = slot(ofStored: stored) else { return false }
    let isCounted = records[slot].cursor.map { $0.lend { stored.order(against: $0) < 0 } } ?? true
    if isCounted, change != NamespaceUsage() { set(records[slot].usage + change, at: slot) }
    return records[slot].settings.policy != nil
  }

  private mutating func set(_ usage: NamespaceUsage, at slot: Int) {
    if journal.count == markedCount || journal.last?.slot != slot {
      journal.append((slot, records[slot].usage))
    }
    assign(usage, at: slot)
    hasChanges = true
  }

  /// Changes the usage of a slot, and the totals with it.
  @inline(__always)
  private mutating func assign(_ usage: NamespaceUsage, at slot: Int) {
    codeBytes &+= usage.codeBytes &- records[slot].usage.codeBytes
    let unused = records[slot].unusedBytes
    records[slot].usage = usage
    room.unusedBytes &+= records[slot].unusedBytes &- unused
  }

  mutating func count(versionBytes change: Int, at slot: Int) {
    if change != 0 { set(records[slot].usage + NamespaceUsage(versionBytes: change), at: slot) }
  }

  /// Changes the ``NamespaceRecord/lastVictim``. Evictions are never undone.
  mutating func set(lastVictim id: UInt64, at slot: Int) {
    set(records[slot].usage, at: slot)
    records[slot].lastVictim = id
  }

  /// Notes that all values of a namespace are gone. Its members count until they are reclaimed.
  mutating func clearValues(of namespace: Bytes) {
    guard let slot = slot(of: namespace) else { return }
    let usage = records[slot].usage
    set(NamespaceUsage(memberBytes: usage.memberBytes) + usage.afterFlush, at: slot)
  }

  /// Notes the new size of a namespace's functions.
  mutating func set(functionBytes: Int, of namespace: Bytes) {
    guard let slot = slot(of: namespace) else { return }
    var usage = records[slot].usage
    usage.functionBytes = functionBytes
    set(usage, at: slot)
  }

  /// Notes the new size of a namespace's scripts.
  mutating func set(scriptBytes: Int, of namespace: Bytes) {
    guard let slot = slot(of: namespace), records[slot].usage.scriptBytes != scriptBytes else { return }
    var usage = records[slot].usage
    usage.scriptBytes = scriptBytes
    set(usage, at: slot)
  }

  /// Notes that all values and members are gone.
  mutating func clearAll() {
    for slot in records.indices {
      let rest = records[slot].usage.afterFlush
      if records[slot].usage != rest { set(rest, at: slot) }
    }
  }

  /// Notes that a namespace has got a key, and now has so many.
  @inline(__always)
  mutating func note(keys count: Int, in namespace: Bytes) {
    if count & 63 == 1 { considerRecord(for: namespace, keys: count) }
  }

  /// Gives a namespace a record when the command ends, if it needs one.
  @inline(never)
  mutating func considerRecord(for namespace: Bytes, keys count: Int) {
    if count == 1, !hasSeenSeveral {
      hasSeenSeveral = firstSeen != nil && firstSeen != namespace
      firstSeen = namespace
    }
    guard count > 0, NumberedDatabases.number(of: namespace) == nil, slot(of: namespace) == nil else {
      return
    }
    let isLarge = count > Self.largeKeys && records.count + wanted.count < Self.largeCountMax
    guard isLarge || Self.isDatabase(namespace), namespace.count <= NamespaceSettings.nameBytesMax,
      !wanted.contains(namespace)
    else { return }
    wanted.append(namespace)
    hasChanges = true
  }

  private static func isDatabase(_ namespace: Bytes) -> Bool {
    NumberedDatabases.number(of: namespace, among: NumberedDatabases.countMax) ?? 0 >= NumberedDatabases.count
  }

  // MARK: - Undoing

  /// Returns the current position among the changes of the command.
  mutating func mark() -> Int {
    markedCount = journal.count
    return markedCount
  }

  /// Returns the slots that are beyond their margin and have changed since a position, each with its record at that position.
  func overgrown(since position: Int) -> [(slot: Int, former: NamespaceRecord)] {
    var found: [(slot: Int, former: NamespaceRecord)] = []
    for (slot, usage) in journal.dropFirst(position)
    where records[slot].bytesBeyondMargin > 0 && !found.contains(where: { $0.slot == slot }) {
      found.append((slot, records[slot]))
      found[found.count - 1].former.usage = usage
    }
    return found
  }

  mutating func takeBack(to position: Int) {
    while journal.count > position, let (slot, usage) = journal.popLast() { assign(usage, at: slot) }
    markedCount = journal.count
  }

  // MARK: - Between commands

  mutating func inherit(_ settings: ClusterSettings) {
    let isPolicyNew = settings.policy != cluster.policy
    cluster = settings
    if isPolicyNew, hasSettings { summarize(summary.directory) }
  }

  /// Stores the changes of a command that has ended.
  @inline(never)
  mutating func store(in backend: inout NodeBackend) {
    var (needsSummary, isAnyIdle) = (false, false)
    for slot in journal.map(\.slot).sorted().withoutRepeats {
      backend.put(records[slot].value, for: records[slot].key)
      isAnyIdle = isAnyIdle || !Self.isNeeded(records[slot])
      let name = records[slot].name
      needsSummary = needsSummary || excess(at: slot) != summary.excesses.first { $0.name == name }
    }
    journal.removeAll(keepingCapacity: journal.count < 64)
    (markedCount, hasChanges) = (0, false)
    if needsSummary { summarize(summary.directory) }
    guard isAnyIdle || !wanted.isEmpty else { return }
    for name in exchange(&wanted, with: []) {
      let slot = add(name, in: backend)
      backend.put(records[slot].value, for: records[slot].key)
    }
    measure(in: &backend)
  }

  /// Changes settings, all of them or none.
  ///
  /// - Parameter capacity: The size beyond which the sum of the limits must not rise; nil for any.
  mutating func make(
    _ changes: [NamespaceSettingChange], within capacity: Int? = nil, in backend: inout NodeBackend
  ) throws(CommandError) {
    var changed = self
    for change in changes where change.number != nil || changed.slot(of: change.namespace) != nil {
      let slot = changed.add(change.namespace, in: backend)
      changed.records[slot].settings[change.setting] = change.number
    }
    for slot in changed.records.indices where changed.keptVersions(at: slot) == nil {
      changed.records[slot].usage.versionBytes = 0
    }
    guard changed.records.count(where: { !$0.settings.isEmpty }) <= NamespaceSettings.countMax else {
      throw Self.tooMany
    }
    let sum = ReservedRoom(changed.records).limitBytes
    if let capacity, sum > max(capacity, room.limitBytes) { throw .overbooked(sum, capacity: capacity) }
    for record in records where !record.settings.isEmpty { changed.release(record.name, in: &backend) }
    for record in changed.records where record != self[record.name] {
      backend.put(record.value, for: record.key)
    }
    records = changed.records
    measure(in: &backend)
  }

  /// Notes which namespaces have owners, when the records have been read.
  mutating func mark(owned names: [Bytes]) {
    guard hasOwners || !names.isEmpty else { return }
    let owned = Set(names)
    for slot in records.indices { records[slot].isOwned = owned.contains(records[slot].name) }
    hasOwners = !names.isEmpty
  }

  /// Does the same after a change of users, and adds or drops records accordingly.
  mutating func keepRecords(ofOwned names: [Bytes], in backend: inout NodeBackend) {
    let former = records.filter(\.isOwned).map(\.name)
    guard former != names else { return }
    for name in names where slot(of: name) == nil {
      let slot = add(name, in: backend)
      backend.put(records[slot].value, for: records[slot].key)
    }
    mark(owned: names)
    for name in former { release(name, in: &backend) }
    measure(in: &backend)
  }

  /// Drops the record of a small namespace that has lost its settings or its owners, unless it still has either. Without this, ever
  /// new names would fill the table.
  private mutating func release(_ name: Bytes, in backend: inout NodeBackend) {
    guard let slot = slot(of: name), records[slot].settings.isEmpty, !records[slot].isOwned,
      !Self.isDatabase(name)
    else { return }
    let isLarge = NamespaceKeyCounts.count(of: name, in: backend) > Self.largeKeys
    if !isLarge || records.count > Self.largeCountMax { backend.delete(records.remove(at: slot).key) }
  }

  private static var tooMany: CommandError {
    CommandError(
      "ERR at most \(NamespaceSettings.countMax) namespaces can have their own settings; "
        + "remove some with raftnode config reset")
  }

  /// Measures a part of the namespaces whose size is incomplete, those with settings first. It also drops the records that
  /// aren't needed any more.
  mutating func measure(in backend: inout NodeBackend) {
    var budget = Self.measuringBudget
    for hasSettings in [true, false] {
      for slot in records.indices
      where budget > 0 && !records[slot].isMeasured && records[slot].settings.isEmpty != hasSettings {
        records[slot].measure(in: backend, budget: &budget)
        backend.put(records[slot].value, for: records[slot].key)
      }
    }
    for record in records where !Self.isNeeded(record) { backend.delete(record.key) }
    records.removeAll { !Self.isNeeded($0) }
    reindex()
  }

  private static func isNeeded(_ record: NamespaceRecord) -> Bool {
    guard record.settings.isEmpty, !record.isOwned, !isDatabase(record.name) else { return true }
    return NumberedDatabases.number(of: record.name) == nil
      && (!record.isMeasured || record.usage.valueBytes > 0)
  }

  /// Returns the slot of a namespace, which gets a record if it has none.
  private mutating func add(_ name: Bytes, in backend: NodeBackend) -> Int {
    if let slot = slot(of: name) { return slot }
    let slot = position(of: name)
    records.insert(NamespaceRecord(name), at: slot)
    records[slot].usage = CodeScope.usage(of: name, in: backend)
    return slot
  }

  private mutating func reindex() {
    summarize(NamespaceSettingsCache.SettingsByNamespace(records))
    (isEmpty, hasSettings, latest) = (records.isEmpty, summary.directory.count > 0, nil)
    isMeasuring = records.contains { !$0.isMeasured }
    keepsVersions = records.contains { $0.settings.keptVersions != nil }
    codeBytes = records.reduce(0) { $0 &+ $1.usage.codeBytes }
    room = ReservedRoom(records)
  }

  private mutating func summarize(_ directory: NamespaceSettingsCache.SettingsByNamespace) {
    summary = NamespaceSettingsCache(directory, excesses: records.indices.compactMap(excess))
  }

  private func excess(at slot: Int) -> NamespaceSettingsCache.OverLimitNamespace? {
    let bytes = records[slot].excessBytes
    guard bytes > 0 else { return nil }
    return NamespaceSettingsCache.OverLimitNamespace(
      name: records[slot].name, evicts: !rejectsData(at: slot),
      isFar: bytes > (records[slot].settings.bytesMax ?? 0) / 20)
  }
}

extension [Int] {
  /// The elements without those that equal their predecessor.
  fileprivate var withoutRepeats: [Int] {
    count < 2 ? self : indices.compactMap { $0 == 0 || self[$0] != self[$0 - 1] ? self[$0] : nil }
  }
}
