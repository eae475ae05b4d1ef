import RaftCore
import RaftStore

import class RaftStateMachine.BackgroundQueryHandle
import struct RaftSystem.ByteArrayBuilder

/// A node's pairs, with the means to undo changes to them. They are in memory until the node provides its own store.
///
/// The keyspace and the commands use this concrete type, not a protocol, so that the compiler can specialize
/// the code. With a generic store, each write takes a fifth longer.
package struct NodeBackend: Sendable {
  /// The size up to which the stores copy a pair anyway. They share the arrays of a longer one.
  static var copiedBytesMax: Int { 1_024 }

  private(set) var store = KeyspaceBackend()
  /// The former values of the pairs that change while it's open.
  var undoLog = UndoLog()
  /// The ranges that were removed since the ``undoLog`` was opened.
  private var cleared = UndoableRangeDeletions()
  /// The read for which this copy was made; nil in the machine that applies the log.
  var longQuery: BackgroundQueryHandle?

  /// Creates an empty backend in memory.
  package init() {}

  /// Creates a backend on the node's store, including its existing data.
  init(in state: MachineState) { store = KeyspaceBackend(in: state) }

  /// Creates a backend that shows a read-only view of the data at one instant.
  init(_ view: MachineStateView) { store = KeyspaceBackend(view) }

  /// A backend that discards everything written to it.
  package static var blank: NodeBackend {
    var backend = NodeBackend()
    backend.store.isBlank = true
    return backend
  }

  /// The memory use of all pairs; nil if they are in the node's store.
  package var memoryBytes: Int? { store.memoryBytes }

  // MARK: - Reading

  /// Returns the value of `key`, or nil if it's absent.
  package func get(_ key: Bytes) -> Bytes? {
    if let layer = cleared.layer(of: key) { return cleared.layers[layer].pairs.get(key) }
    return store.get(key)
  }

  /// Returns the bytes in `range` of the value of `key`, or nil if the key is absent.
  package func part(_ range: Range<Int>, of key: Bytes) -> ValuePart? {
    if let layer = cleared.layer(of: key) { return cleared.layers[layer].pairs.part(range, of: key) }
    return store.part(range, of: key)
  }

  /// Lends the first `length` bytes of the value of `key` to `body`, together with the size of the whole value. It
  /// doesn't call `body` if the key is absent. `body` must not use the backend.
  @inline(__always)
  func lend(_ key: some ByteString, upTo length: Int = .max, _ body: (BorrowedBytes, _ total: Int) -> Void) {
    key.lend { lend(borrowed: $0, upTo: length, body) }
  }

  @inline(never)
  private func lend(borrowed key: BorrowedBytes, upTo length: Int, _ body: (BorrowedBytes, Int) -> Void) {
    guard !cleared.layers.isEmpty else { return store.lend(key, upTo: length, body) }
    if let found = part(0..<length, of: key.array) { found.bytes.lend { body($0, found.total) } }
  }

  /// Lends a value in the same way, and makes the next access to its key faster.
  @inline(never)
  mutating func seek(
    _ key: BorrowedBytes, upTo length: Int = .max, _ body: (BorrowedBytes, _ total: Int) -> Void
  ) {
    guard cleared.layers.isEmpty else { return lend(borrowed: key, upTo: length, body) }
    store.seek(key, upTo: length, body)
  }

  /// Returns the size of the value of `key`, or nil if the key is absent.
  func size(of key: some ByteString) -> Int? {
    var size: Int?
    lend(key, upTo: 0) { size = $1 }
    return size
  }

  /// Returns the summary of a key's record and the size of the record, even if the key has expired.
  func summary(of stored: some ByteString) -> (KeyRecordMetadata, Int)? {
    var found: (KeyRecordMetadata, Int)?
    lend(stored, upTo: StoredValue.headRange.count) { found = (KeyRecordMetadata($0), $1) }
    return found
  }

  /// Returns the header in such a summary, and the size of the record.
  func head(of stored: Bytes) -> (StoredValue.Header, Int)? {
    guard let (found, total) = summary(of: stored), let header = found.header else { return nil }
    return (header, total)
  }

  /// Returns a copy of the value of `key`, or nil if the key is absent.
  mutating func copy(of key: some ByteString) -> Bytes? {
    var copy: Bytes?
    key.lend { seek($0) { value, _ in copy = value.array } }
    return copy
  }

  /// Returns the number in a record of 8 bytes, little-endian, or 0 if there is none.
  func number(at key: some ByteString) -> UInt64 {
    var number: UInt64 = 0
    lend(key) { value, total in if total == 8 { number = value.littleEndian(at: 0) } }
    return number
  }

  /// Visits the pairs with `lower <= key < upper` in ascending order, until `visit` returns false.
  package func scan(from lower: Bytes, to upper: Bytes?, _ visit: (Bytes, Bytes) -> Bool) {
    scan(from: lower, to: upper, upTo: .max) { visit($0, $1.bytes) }
  }

  /// Visits pairs in the same way, with only the first `length` bytes of each value.
  package func scan(
    from lower: Bytes, to upper: Bytes?, upTo length: Int, _ visit: (Bytes, ValuePart) -> Bool
  ) {
    guard !cleared.layers.isEmpty else { return scanStore(from: lower, to: upper, upTo: length, visit) }
    var isGoingOn = true
    func pass(_ key: Bytes, _ value: ValuePart) -> Bool {
      isGoingOn = visit(key, value)
      return isGoingOn
    }
    for part in cleared.parts(from: lower, to: upper) where isGoingOn {
      if let layer = part.layer {
        cleared.layers[layer].pairs.scan(from: part.lower, to: part.upper, upTo: length, pass)
      } else {
        scanStore(from: part.lower, to: part.upper, upTo: length, pass)
      }
    }
  }

  /// Visits pairs in the same way, but stops if the read is abandoned. It then returns false, and the command must fail.
  @inline(__always)
  func scanWhileWanted(
    from lower: Bytes, to upper: Bytes?, upTo length: Int, _ visit: (Bytes, ValuePart) -> Bool
  ) -> Bool {
    guard let longQuery else {
      scan(from: lower, to: upper, upTo: length, visit)
      return true
    }
    scan(from: lower, to: upper, upTo: length) { longQuery.isWanted && visit($0, $1) }
    return longQuery.isWanted
  }

  private func scanStore(
    from lower: Bytes, to upper: Bytes?, upTo length: Int, _ visit: (Bytes, ValuePart) -> Bool
  ) {
    guard let longQuery else { return store.scan(from: lower, to: upper, upTo: length, visit) }
    var count = 0
    store.scan(from: lower, to: upper, upTo: length) { key, value in
      count += 1
      if count % 64 == 0 { longQuery.pause() }
      return visit(key, value)
    }
  }

  // MARK: - Changing

  /// Sets the value of `key`. If there was one, lends `former` its size and at least its ``StoredValue/headRange``.
  /// `former` must not use the backend.
  @inline(__always)
  mutating func exchange(
    _ value: some ByteString, for key: some ByteString, _ former: (BorrowedBytes, _ total: Int) -> Void
  ) {
    let isShort = key.count + value.count <= Self.copiedBytesMax
    if isShort, key.lend({ key in value.lend { copy($0, to: key, former) } }) { return }
    share(value.array, as: key.array, former)
  }

  /// Copies a short pair into the store, or removes its key. Does nothing, and returns false, if ranges are hidden, if the
  /// former value has chunks, or if undoing needs a long one. Otherwise, a transaction that overwrites ten values of 64 MiB
  /// would hold them twice.
  @inline(never)
  private mutating func copy(
    _ value: BorrowedBytes?, to key: BorrowedBytes, _ former: (BorrowedBytes, Int) -> Void
  )
    -> Bool
  {
    guard cleared.layers.isEmpty else { return false }
    return store.put(value, for: key) { found in
      if undoLog.isOpen {
        guard found?.count ?? 0 <= Self.copiedBytesMax else { return false }
        undoLog.note(key, former: found, new: value)
      }
      if let found { former(found, found.count) }
      return true
    }
  }

  @inline(never)
  private mutating func share(_ value: Bytes, as key: Bytes, _ former: (BorrowedBytes, Int) -> Void) {
    let range = StoredValue.headRange
    let found =
      undoLog.isOpen && !noteIfChunked(key)
      ? replace(value, for: key).map { ValuePart(range, of: $0) }
      : store.exchange(value, for: key, returning: range)
    if let found { found.bytes.lend { former($0, found.total) } }
  }

  /// Sets the value of `key`. A database isn't asked for the previous value, unless undoing needs it.
  ///
  /// - Parameter isAbsent: Whether the caller knows that there is no previous value.
  mutating func put(_ value: some ByteString, for key: some ByteString, isAbsent: Bool) {
    assert(!isAbsent || size(of: key) == nil, "otherwise, removing the key could bring back its former value")
    let isShort = key.count + value.count <= Self.copiedBytesMax
    if isShort, key.lend({ key in value.lend { copy($0, to: key, isAbsent: isAbsent) } }) { return }
    share(value.array, as: key.array, isAbsent: isAbsent)
  }

  /// Copies or removes a short pair, and looks for the former value only if undoing needs it. Returns whether it did.
  @inline(never)
  private mutating func copy(_ value: BorrowedBytes?, to key: BorrowedBytes, isAbsent: Bool) -> Bool {
    guard cleared.layers.isEmpty else { return false }
    if undoLog.isOpen {
      guard isAbsent else { return copy(value, to: key) { _, _ in } }
      undoLog.note(key, former: BorrowedBytes?.none)
    }
    store.write(borrowed: value, for: key, isAbsent: isAbsent)
    return true
  }

  @inline(never)
  private mutating func share(_ value: Bytes?, as key: Bytes, isAbsent: Bool) {
    if undoLog.isOpen, isAbsent || !noteIfChunked(key) {
      let former = isAbsent ? nil : get(key)
      undoLog.note(key, former: former)
    }
    write(value, for: key, isAbsent: isAbsent)
  }

  /// Prepares to undo a change without a copy of the former value, and returns whether that is possible. Otherwise, a
  /// transaction that deletes eight long values would load 512 MiB.
  private mutating func noteIfChunked(_ key: Bytes) -> Bool {
    guard store.isDatabase, cleared.layer(of: key) == nil, store.isChunked(key) else { return false }
    undoLog.note(keptOnDisk: key)
    return true
  }

  /// Replaces a part of the value of `key`, and of the caller's copy of it, with the `size` bytes that `fill` writes.
  mutating func splice(
    _ value: inout Bytes, at key: BorrowedBytes, _ range: Range<Int>, size: Int,
    _ fill: (inout ByteArrayBuilder) -> Void
  ) {
    if undoLog.isOpen { value.lend { undoLog.note(key, changing: range, of: $0) } }
    value.splice(range, size: size, fill)
    guard cleared.layers.isEmpty else { return write(value, for: key.array) }
    value.lend { store.write(borrowed: $0, for: key, isAbsent: false) }
  }

  /// Sets `key` to a number of 8 bytes, little-endian.
  mutating func put(number: UInt64, for key: some ByteString) {
    BorrowedBytes.lend(
      upTo: 8, { $0.append(littleEndian: number) }, to: { put($0, for: key, isAbsent: false) })
  }

  /// Sets the value of `key`.
  package mutating func put(_ value: Bytes, for key: Bytes) { put(value, for: key, isAbsent: false) }

  /// Sets or removes the value of `key`, and returns the previous value.
  mutating func replace(_ value: Bytes?, for key: Bytes) -> Bytes? {
    let former: Bytes?
    if cleared.layer(of: key) != nil {
      former = get(key)
      write(value, for: key)
    } else {
      former = store.exchange(value, for: key, returning: 0..<Int.max)?.bytes
    }
    if undoLog.isOpen { undoLog.note(key, former: former, new: value) }
    return former
  }

  /// Removes `key` if it exists.
  package mutating func delete(_ key: Bytes) { key.lend { delete(borrowed: $0) } }

  mutating func delete(borrowed key: BorrowedBytes) {
    if !copy(nil, to: key, isAbsent: false) { share(nil, as: key.array, isAbsent: false) }
  }

  /// Removes `key`, and returns its value.
  mutating func take(_ key: BorrowedBytes) -> Bytes? {
    var former: Bytes?
    let isRemoved = copy(nil, to: key) { value, _ in former = value.array }
    return isRemoved ? former : replace(nil, for: key.array)
  }

  /// Removes all keys with `lower <= key < upper`, however many there are.
  package mutating func delete(from lower: Bytes, to upper: Bytes) {
    guard undoLog.isOpen else { return store.delete(from: lower, to: upper) }
    guard !cleared.hide(from: lower, to: upper) else { return undoLog.noteClearedRange() }
    var keys: [Bytes] = []
    scan(from: lower, to: upper, upTo: 0) { key, _ in
      keys.append(key)
      return true
    }
    for key in keys { delete(key) }
  }

  /// Removes the keys that a scan from `lower` has just visited. In a database, many of them go as one range, which
  /// spares the next scan their tombstones.
  mutating func delete(first keys: [Bytes], from lower: Bytes) {
    if keys.count >= 256, !undoLog.isOpen, store.deleteAsRange(keys, from: lower) { return }
    for key in keys { delete(key) }
  }

  /// Sets or removes the value of `key`, without noting the former one.
  private mutating func write(_ value: Bytes?, for key: Bytes, isAbsent: Bool = false) {
    guard let layer = cleared.layer(of: key) else { return store.write(value, for: key, isAbsent: isAbsent) }
    guard let value else { return cleared.layers[layer].pairs.delete(key) }
    cleared.layers[layer].pairs.put(value, for: key)
  }

  // MARK: - Undoing

  /// Closes the ``undoLog``, and makes its changes permanent.
  mutating func keepChanges() {
    undoLog.close()
    if !cleared.layers.isEmpty { removeClearedRanges() }
  }

  @inline(never)
  private mutating func removeClearedRanges() {
    for layer in Swift.exchange(&cleared.layers, with: []) {
      delete(from: layer.lower, to: layer.upper)
      layer.pairs.scan(from: layer.lower, to: layer.upper) { key, value in
        write(value, for: key)
        return true
      }
    }
  }

  /// Undoes the changes after a position in the ``undoLog``.
  mutating func undo(to mark: UndoLog.Savepoint) {
    while let action = undoLog.takeAction(after: mark) {
      switch action {
      case .restore(let key, let former): write(former, for: key)
      case .patch(let key, let same, let former):
        guard let value = get(key) else { continue }
        write(value.prefix(same.start).array + former + value.suffix(same.end).array, for: key)
      case .revert(let key): store.revert(key)
      case .uncover: cleared.layers.removeLast()
      }
    }
  }
}
