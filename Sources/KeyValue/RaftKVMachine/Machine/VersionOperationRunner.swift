import RaftCore
import RaftStateMachine
import RaftStore
import RaftText

import struct RaftSystem.ByteArrayBuilder

/// Runs a ``VersionOperation`` as the interpreter runs a command: with permissions and limits, and as a whole or not at all.
struct VersionOperationRunner {
  /// The size of the values after which a list or a comparison ends with a cursor, and the keys that one page visits.
  private static var pageBytes: Int { 4 << 20 }
  private static var pageKeys: Int { 1_000 }

  private let operation: VersionOperation
  private let permissions: UserPermissions?
  private var answer: VersionAnswer

  @inline(never)
  static func run(_ operation: VersionOperation, with permissions: UserPermissions?, on store: inout Keyspace)
    -> Reply
  {
    CommandInterpreter.conclude(on: &store) { store throws(CommandError) in
      if store.namespaces.hasSettings, !store.meter.hasRefused { store.enter(operation.namespace) }
      try store.meter.beginCommand(words: 4)
      do throws(PermissionDenial) {
        if let permissions { try operation.check(permissions, &store.meter) }
      } catch {
        throw CommandError(error.text)
      }
      if let error = store.claims.refusal(of: operation.namespace) { throw error }
      var runner = Self(
        operation: operation, permissions: permissions, answer: VersionAnswer(revision: store.revision))
      try runner.run(&store)
      return .bulk(runner.answer.encoded())
    }
  }

  private mutating func run(_ store: inout Keyspace) throws(CommandError) {
    guard let slot = store.namespaces.slot(of: operation.namespace),
      store.namespaces.keptVersions(at: slot) != nil
    else { return refuse(.turnedOff) }
    for case .revision(let revision)? in [operation.from, operation.to] where revision > store.revision {
      return refuse(.notReached)
    }
    switch operation.action {
    case .list: try list(&store)
    case .read: try read(&store)
    case .compare: try compare(&store)
    case .revert: try revert(&store)
    case .erase: try erase(at: slot, &store)
    }
  }

  private mutating func refuse(
    _ refusal: VersionAnswer.Refusal, _ key: Bytes? = nil, _ version: KeyVersion = KeyVersion()
  ) {
    answer = VersionAnswer(
      revision: answer.revision, refusal: refusal, rows: [.init(key: key, versions: [version])])
  }

  private mutating func refuse(_ key: Bytes?, keptFrom moment: VersionMoment, _ store: borrowing Keyspace) {
    refuse(.notKept, key, KeyVersion(revision: moment.revision, date: store.timeOffset.date(of: moment.time)))
  }

  /// Returns the position of a key's entry at a point, or refuses the operation.
  private mutating func position(
    at point: VersionPoint?, of key: Bytes, in reader: KeyVersionReader, _ store: borrowing Keyspace
  ) -> Int? {
    guard let point else { return reader.latest }
    if let position = reader.position(at: point, in: store) { return position }
    refuse(key, keptFrom: reader.firstKnown(after: point, in: store), store)
    return nil
  }

  // MARK: - Reading

  private mutating func list(_ store: inout Keyspace) throws(CommandError) {
    let reader = try KeyVersionReader(operation.key, in: operation.namespace, &store)
    let first = operation.cursor.count == 8 ? operation.cursor.bigEndian(at: 0) : 0
    var (versions, bytes) = ([KeyVersion](), 0)
    for position in reader.versions where reader.entries[position].moment.revision >= first {
      guard bytes < Self.pageBytes else {
        answer.cursor = Bytes(upTo: 8) { $0.append(bigEndian: reader.entries[position].moment.revision) }
        break
      }
      versions.append(try reader.version(at: position, &store))
      bytes += versions.last?.value?.payload.count ?? 0
    }
    answer.rows = [.init(key: operation.key, versions: versions)]
  }

  private mutating func read(_ store: inout Keyspace) throws(CommandError) {
    let reader = try KeyVersionReader(operation.key, in: operation.namespace, &store)
    guard let position = position(at: operation.from, of: operation.key, in: reader, store) else { return }
    let version = try reader.version(at: position, &store)
    guard version.isComplete else { return refuse(.otherType, operation.key, version) }
    answer.rows = [.init(key: operation.key, versions: [version])]
  }

  private mutating func compare(_ store: inout Keyspace) throws(CommandError) {
    guard let keys = try keys(from: operation.cursor, &store) else { return }
    var bytes = 0
    for (number, key) in keys.enumerated() {
      guard number < Self.pageKeys, bytes < Self.pageBytes else {
        answer.cursor = key
        return
      }
      let reader = try KeyVersionReader(key, in: operation.namespace, &store)
      guard !reader.isLeased else { continue }
      let change = try change(of: key, in: reader, &store)
      guard answer.refusal == nil else { return }
      guard let (old, new) = change else { continue }
      answer.rows.append(.init(key: key, versions: [old, new]))
      bytes += key.count + (old.value?.payload.count ?? 0) + (new.value?.payload.count ?? 0)
    }
  }

  /// Returns the versions of a key at both points; nil if they are equal, or if the operation is refused.
  private mutating func change(of key: Bytes, in reader: KeyVersionReader, _ store: inout Keyspace)
    throws(CommandError)
    -> (old: KeyVersion, new: KeyVersion)?
  {
    guard let first = position(at: operation.from, of: key, in: reader, store),
      let second = position(at: operation.to, of: key, in: reader, store), first != second
    else { return nil }
    let (old, new) = (try reader.version(at: first, &store), try reader.version(at: second, &store))
    return old.equals(inContent: new) ? nil : (old, new)
  }

  /// Returns the operation's keys that may have changed, from one on. If there are more than a page, it returns one more.
  /// Returns nil if the operation is refused.
  private mutating func keys(from start: Bytes, _ store: inout Keyspace) throws(CommandError) -> [Bytes]? {
    guard operation.isPrefix else { return [operation.key] }
    let (name, offset) = (operation.namespace, store.timeOffset)
    let state = NamespaceVersionState(of: name, in: store)
    // Before the horizon, a key may have existed that has left no trace.
    guard [operation.from, operation.to].allSatisfy({ $0?.includes(state.horizon, offset) ?? true }) else {
      refuse(nil, keptFrom: state.horizon, store)
      return nil
    }
    let first = LexicographicMemberOrder.precedes(start, operation.key) ? operation.key : start
    var keys: [Bytes] = []
    // A key without a list may have expired.
    for prefix in [VersionLayout.key(.lists, of: name)]
      + (state.mayLackLists ? [KeyLayout.range(of: name).lower] : [])
    {
      guard let end = (prefix + operation.key).afterAllWithPrefix,
        LexicographicMemberOrder.precedes(prefix + first, end)
      else { continue }
      var (count, units, unitsLeft) = (0, WorkMeter.lookupUnits, store.meter.unitsLeft)
      store.backend.scan(from: prefix + first, to: end, upTo: 0) { stored, value in
        keys.append(Bytes(stored[prefix.count...]))
        (count, units) = (count + 1, units + WorkMeter.visitUnits + stored.count + value.total)
        return count <= Self.pageKeys && units <= unitsLeft
      }
      try store.meter.charge(units)
    }
    guard state.mayLackLists else { return keys }
    keys.sort { LexicographicMemberOrder.precedes($0, $1) }
    return Array(
      keys.indices.lazy.filter { $0 == 0 || keys[$0] != keys[$0 - 1] }.map { keys[$0] }.prefix(
        Self.pageKeys + 1))
  }

  // MARK: - Writing

  private mutating func revert(_ store: inout Keyspace) throws(CommandError) {
    var (plan, start) = ([(key: Bytes, version: KeyVersion)](), Bytes?.some([]))
    while let first = start {
      guard let keys = try keys(from: first, &store) else { return }
      start = keys.count > Self.pageKeys ? keys.last : nil
      for key in keys.prefix(Self.pageKeys) {
        if let version = try target(of: key, &store) { plan.append((key, version)) }
        guard answer.refusal == nil else { return }
      }
    }
    if plan.contains(where: { $0.version.value != nil }) { try store.checkRoom(in: operation.namespace) }
    store.command = "revert"
    for (key, version) in plan {
      guard let value = version.value else {
        try store.remove(namespace: operation.namespace, key: key)
        continue
      }
      let expiry = version.lifetime == 0 ? nil : store.time + min(version.lifetime, .max - store.time)
      try store.set(value.kind, value.payload, expiry: expiry, namespace: operation.namespace, key: key)
    }
    try store.checkGrowth()
    answer.count = UInt64(plan.count)
  }

  /// Returns the version that a key goes back to; nil if the key stays as it is, or if the operation is refused.
  private mutating func target(of key: Bytes, _ store: inout Keyspace) throws(CommandError) -> KeyVersion? {
    let reader = try KeyVersionReader(key, in: operation.namespace, &store)
    guard !reader.isLeased else { return nil }
    if let last = reader.versions.last, case let revision = reader.entries[last].moment.revision,
      revision > operation.unchangedSince
    {
      refuse(.changed, key, KeyVersion(revision: revision))
      return nil
    }
    let change = try change(of: key, in: reader, &store)
    guard let (old, new) = change else {
      // The members of a collection may have changed, so "nothing to revert" would be a guess.
      if answer.refusal == nil, let kind = reader.entries[reader.latest].state.kind,
        !reader.entries[reader.latest].state.hasValue
      {
        skip(key, KeyVersion(value: StoredValue(kind: kind, payload: [])))
      }
      return nil
    }
    guard old.isComplete, new.isComplete else {
      skip(key, old.isComplete ? new : old)
      return nil
    }
    do throws(PermissionDenial) { try permissions?.checkKey(key, .all, &store.meter) } catch {
      throw CommandError(error.text)
    }
    return old
  }

  private mutating func skip(_ key: Bytes, _ version: KeyVersion) {
    if operation.isPrefix { answer.skipped += 1 } else { refuse(.otherType, key, version) }
  }

  private mutating func erase(at slot: Int, _ store: inout Keyspace) throws(CommandError) {
    var timeline = KeyTimeline(operation.key, in: operation.namespace, &store)
    try store.meter.charge(WorkMeter.changeUnits + timeline.list.count * WorkMeter.visitUnits)
    // A watch may reach further back than the versions do.
    store.history.forget(valuesOf: operation.key, in: operation.namespace, before: store.revision)
    guard !timeline.list.isEmpty else { return }
    // Nothing can fail from here on. Undoing would need a copy of each value.
    timeline.catchUp(&store)
    answer.count = UInt64(timeline.trim(to: 1, &store.backend))
    timeline.save(at: slot, &store)
    guard answer.count > 0 else { return }
    store.notableActions.add(
      .flush,
      "erased the versions of key \(operation.key.quotedName) in namespace \(operation.namespace.quotedName)")
  }
}
