import RaftCore

// The limits of namespaces, as commands meet them. They follow from the replicated state, so all replicas reject the same
// commands, whichever node or protocol has proposed them.

extension Keyspace {
  /// Reads the settings, and what else is kept in memory about namespaces.
  mutating func loadNamespaces() {
    namespaces = NamespaceTable(in: backend, inheriting: StoredSettings.read(from: backend))
    expiries.mayBeStale = backend.size(of: ExpiryIndexCleanupCursor.key) != nil
    garbage.refresh(from: backend)
    versionRoom = VersionRoom(in: backend)
    loadClaims()
  }

  /// Starts the budget of a log entry or a query, with the settings of its first namespace.
  @inline(__always)
  mutating func beginWork(in namespace: @autoclosure () -> Bytes, totalBytesMax: Int) {
    touched.beginCommand(isInspecting: false)
    guard !namespaces.hasSettings else {
      return beginWork(inAnyOf: namespace(), totalBytesMax: totalBytesMax)
    }
    meter.restart(with: namespaces.cluster, totalBytesMax: totalBytesMax)
    touched.policy = namespaces.cluster.policy
  }

  @inline(never)
  private mutating func beginWork(inAnyOf namespace: Bytes, totalBytesMax: Int) {
    meteredSlot = namespaces.slot(of: namespace)
    let settings = namespaces.settings(at: meteredSlot)
    meter.restart(with: settings, totalBytesMax: totalBytesMax)
    touched.policy = settings.policy
  }

  /// Goes on in a namespace. Its limits can only lower the rest of the budget. A call that fails because of an earlier one's
  /// limits runs again as the first of its group, and then has its own.
  @inline(never)
  mutating func enter(_ namespace: Bytes) {
    let slot = namespaces.slot(of: namespace)
    guard exchange(&meteredSlot, with: slot) != slot else { return }
    let settings = namespaces.settings(at: slot)
    meter.lower(to: settings)
    touched.policy = settings.policy
  }

  /// Returns whether a namespace rejects the commands that add data. While it has garbage, they run, and work that off.
  func isFull(_ namespace: Bytes) -> Bool { lacksReservedRoom(namespace) || isBeyondLimit(namespace) }

  func lacksReservedRoom(_ namespace: Bytes) -> Bool {
    hasOnlyReservedRoom && !namespaces.summary.directory.hasLimit(namespace)
  }

  private func isBeyondLimit(_ namespace: Bytes) -> Bool {
    guard namespaces.hasSettings, let slot = namespaces.slot(of: namespace), namespaces.rejectsData(at: slot)
    else { return false }
    return !garbage.hasCollections(of: namespace, in: backend)
  }

  /// Throws if the running command or transaction leaves a namespace larger than before, and beyond its margin, unless garbage
  /// or evictions can make room. The caller then undoes it.
  ///
  /// Counter-example to checking only beforehand: a script may add data after its first deletion, so a rate limiter grows
  /// without end, and takes the room of all other namespaces.
  @inline(never)
  mutating func checkGrowth() throws(CommandError) {
    guard rules.ownsGarbage else { return }
    makeChangesNearLimits()
    guard backend.undoLog.isOpen else { return }
    let policy = namespaces.cluster.policy
    for (slot, former) in namespaces.overgrown(since: backend.undoLog.start.inMemoryState.usage) {
      if former.mayEvict(inheriting: policy), namespaces.records[slot].mayEvict(inheriting: policy) {
        continue
      }
      // The steps suffice for all that the command has written. Otherwise, it could always leave enough garbage to be excused.
      let stepsMax = Self.garbageStepsMax + 4 * (tally.keys + tally.members) + meter.heldBytes / 1_024
      reclaimCollections(of: former.name, bytes: growth(at: slot, from: former), stepsMax: stepsMax)
      guard growth(at: slot, from: former) > 0,
        !garbage.hasCollections(of: former.name, withSweeps: false, in: backend)
      else { continue }
      activity.note(rejectionIn: former.name)
      throw .full(namespace: former.name)
    }
  }

  /// Returns the bytes by which a namespace has grown beyond its margin.
  private func growth(at slot: Int, from former: NamespaceRecord) -> Int {
    namespaces.records[slot].bytesBeyondMargin &- max(former.bytesBeyondMargin, 0)
  }

  /// Throws if a namespace rejects the commands that add data.
  mutating func checkRoom(in namespace: Bytes) throws(CommandError) {
    guard isFull(namespace) else { return }
    if lacksReservedRoom(namespace) { throw .onlyReservedRoom }
    activity.note(rejectionIn: namespace)
    throw .full(namespace: namespace)
  }

  /// Throws if a script must not begin to add data, because its node or its namespace is full.
  mutating func checkRoom(forScriptIn namespace: Bytes) throws(CommandError) {
    if isFull { throw .dataFull }
    if !hadRoomForTransaction { try checkRoom(in: namespace) }
  }

  /// The room that the limits of namespaces reserve.
  @inline(__always)
  var reservedRoom: ReservedRoom {
    guard namespaces.hasSettings, rules.reservesRoom else { return ReservedRoom() }
    var room = namespaces.room
    room.storedBytes = countedBytes &+ namespaces.codeBytes
    return room
  }

  /// The number of numbered databases.
  var databaseCount: Int { namespaces.cluster[.databases] }
}
