import RaftCore
import RaftStore
import RaftSystem
import Synchronization

/// The rows of a table, in layers. In memory, there is only ``recent``. With a database, that holds the changes since the last
/// flush, above those of the flush itself, above a view of the database from before it. No layer changes while it is shared.
///
/// It is `@unchecked Sendable` because only its sole owner changes it.
final class TableRows: @unchecked Sendable {
  let type: TableType
  private(set) var count = 0
  private(set) var recent = RowTree()
  /// The newest first. They hide rows of ``stored``, and spare reading them.
  private(set) var older: [RowTree] = []
  private(set) var stored: StoredRows?
  /// Stands for the flush after which ``recent`` began; nil if there was none.
  private(set) var origin: TableObject?
  /// The key that has got a row last.
  private(set) var latestKey: RowKey?
  /// The text that stands for the table in the encoding of its machine; nil for a table that encodes its rows.
  let marker: String?
  /// A key below which there is no row. Counter-example to starting each scan at its bound: a queue finds its first row behind
  /// all that were removed since the last flush, and gets slower with each.
  private let floor = Mutex(RowKey.lowest)

  init(_ type: TableType, marker: String? = nil) { (self.type, self.marker) = (type, marker) }

  /// Creates rows that are all in a database.
  convenience init(_ stored: StoredRows, count: Int, origin: TableObject) {
    self.init(stored.type)
    (self.stored, self.count, self.origin) = (stored, count, origin)
  }

  /// Freeing many rows would hold up the commands, the log or a stop, whichever has let go of them last.
  deinit {
    guard older.reduce(recent.count, { $0 + $1.count }) > 4_096 else { return }
    // Each command may leave copied nodes here, so they must not wait long.
    SystemAllocator.releaseLater(older + [recent], afterMilliseconds: 10)
  }

  var isLayered: Bool { stored != nil || !older.isEmpty }

  func copy() -> TableRows {
    let copy = TableRows(type)
    (copy.count, copy.recent, copy.older, copy.stored) = (count, recent, older, stored)
    (copy.origin, copy.latestKey) = (origin, latestKey)
    copy.raiseFloor(to: lowerBound)
    return copy
  }

  /// Returns the same rows without recent changes.
  ///
  /// - Parameter stored: A view that has all but the recent changes; nil to keep all layers.
  func sealed(above stored: StoredRows?, origin: TableObject) -> TableRows {
    let next = copy()
    (next.recent, next.origin) = (RowTree(), origin)
    (next.older, next.stored) = ([recent] + (stored == nil ? older : []), stored ?? self.stored)
    return next
  }

  func find(_ key: RowKey) -> TableObject? {
    if let entry = recent.find(key) { return entry }
    return findBelow(key)
  }

  private func findBelow(_ key: RowKey) -> TableObject? {
    for layer in older {
      if let entry = layer.find(key) { return entry }
    }
    return stored?.find(key)
  }

  func apply(_ change: RowEntry) {
    guard change.value != nil else {
      return findBelow(change.key) == nil ? recent.remove(change.key) : recent.put(change)
    }
    recent.put(change)
    latestKey = change.key
    if isLayered { floor.withLock { if change.key < $0 { $0 = change.key } } }
  }

  func addToCount(_ difference: Int) { count += difference }

  var lowerBound: RowKey { floor.withLock { $0 } }

  func raiseFloor(to key: RowKey) {
    if isLayered { floor.withLock { if $0 < key { $0 = key } } }
  }
}

/// The whole content of a ``Table``, whatever its types are.
///
/// While the rows are shared, changes wait beside them. So a replica can keep the rows from before each command, to
/// undo it, and still copies no node: it lets go of them before it calls ``settle()``.
@usableFromInline
struct TableStorage: Sendable {
  /// The limits of the waiting changes. Few removals may wait, because each scan has to pass them.
  private static var limits: (pending: Int, spilled: Int, removals: Int) { (16, 4_096, 16) }

  private(set) var rows: TableRows
  /// The latest of the waiting changes.
  private(set) var pending: [RowEntry] = []
  /// The earlier ones; nil if there are none. Counter-example to settling them: a command adds a thousand scattered rows, and
  /// copies a thousand leaves, each of which touches all of its rows.
  private(set) var spilled: RowTree?
  private var spilledRemovals = 0
  /// The number of rows that the waiting changes add.
  private var pendingCount = 0
  var spellings = KeySpellings()

  init(_ rows: TableRows) { self.rows = rows }

  @usableFromInline var type: TableType { rows.type }
  @usableFromInline var count: Int { rows.count + pendingCount }
  var isSettled: Bool { pending.isEmpty && spilled == nil }

  @usableFromInline
  func find(_ key: RowKey) -> TableObject? {
    for position in pending.indices where pending[position].key == key { return pending[position].value }
    if let change = spilled?.find(key) { return change }
    return rows.find(key)
  }

  /// Sets or removes the row of a key. `existed` says whether it has one now.
  @usableFromInline
  mutating func set(_ value: TableObject?, for key: RowKey, existed: Bool) {
    guard existed || value != nil else { return }
    pendingCount += (value == nil ? 0 : 1) - (existed ? 1 : 0)
    if let position = pending.firstIndex(where: { $0.key == key }) {
      pending[position].value = value
    } else {
      pending.append(RowEntry(key: key, value: value))
    }
    if isKnownUniquelyReferenced(&rows) { return settle() }
    if pending.count > Self.limits.pending { spill() }
  }

  @inline(never)
  private mutating func spill() {
    spilledRemovals += pending.count { $0.value == nil }
    guard spilledRemovals <= Self.limits.removals, spilled?.count ?? 0 < Self.limits.spilled else {
      return settle()
    }
    var tree = spilled.take() ?? RowTree()
    for change in pending { tree.put(change) }
    spilled = tree
    pending.removeAll(keepingCapacity: true)
  }

  /// Notes the spelling of a key that has got its first row, or has lost it.
  @usableFromInline
  mutating func respell(_ key: RowKey, as original: UnsafeRawPointer, hasRow: Bool) {
    guard type.keys.hasStrings else { return }
    spellings.set(hasRow ? type.keys.encode(original, size: .max, isComposed: false).key : nil, for: key)
  }

  /// Moves the waiting changes into the rows.
  mutating func settle() {
    guard !isSettled else { return }
    if !isKnownUniquelyReferenced(&rows) { rows = rows.copy() }
    if spilled != nil { settleSpilled() }
    for change in pending { rows.apply(change) }
    rows.addToCount(pendingCount)
    pending.removeAll(keepingCapacity: true)
    (pendingCount, spilledRemovals) = (0, 0)
  }

  @inline(never)
  private mutating func settleSpilled() {
    var cursor = spilled.take().map { RowTree.Cursor($0, from: .lowest) }
    while let change = cursor?.current {
      rows.apply(change)
      cursor?.advance()
    }
  }
}
