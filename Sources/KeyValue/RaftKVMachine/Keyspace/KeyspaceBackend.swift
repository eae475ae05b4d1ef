import RaftCore
import RaftStore

import struct RaftSystem.ByteArrayBuilder

/// The place of a node's pairs: memory, the node's own store, or a frozen view of that store.
struct KeyspaceBackend: Sendable {
  private var memory = MemoryBackend()
  /// Whether it discards everything, to validate a snapshot without keeping it.
  var isBlank = false
  /// The memory use of ``KeyTombstones``. It is bounded, and isn't data that a client could free.
  private var removalBytes = 0
  private(set) var state: MachineState?
  private var view: MachineStateView?
  private var heads: LargeValuePrefixCache?
  private var paths = InMemoryKeyspaceSeekCache()

  /// Creates an empty store in memory.
  init() {}

  init(in state: MachineState) { (self.state, heads) = (state, LargeValuePrefixCache()) }

  init(_ view: MachineStateView) { self.view = view }

  /// Whether the pairs are in the node's own store, which takes long to find a former value.
  var isDatabase: Bool { if case .some = state { true } else { false } }

  /// The memory use of all pairs; nil if they are in the node's own store.
  var memoryBytes: Int? { isDatabase ? nil : memory.bytes - removalBytes }

  // MARK: - Reading

  func get(_ key: Bytes) -> Bytes? {
    if let state { return state.get(key) }
    if let view { return view.get(key) }
    return memory.get(key)
  }

  func part(_ range: Range<Int>, of key: Bytes) -> ValuePart? {
    if let view { return view.part(range, of: key) }
    guard let state else { return memory.part(range, of: key) }
    if let known = heads?.part(range, of: key) { return known }
    guard let found = state.part(range, of: key) else { return nil }
    if range.upperBound <= LargeValuePrefixCache.kept.upperBound,
      LargeValuePrefixCache.keeps(key, valueBytes: found.total),
      let head = state.part(LargeValuePrefixCache.kept, of: key)
    {
      heads?.note(head, of: key)
    }
    return found
  }

  /// Lends the first `length` bytes of a value to `body`, together with the size of the whole value.
  @inline(__always)
  func lend(_ key: BorrowedBytes, upTo length: Int, _ body: (BorrowedBytes, _ total: Int) -> Void) {
    var path = paths[key]
    lend(key, upTo: length, along: &path, body)
  }

  /// Does the same, and makes the next access to the key faster.
  @inline(__always)
  mutating func seek(_ key: BorrowedBytes, upTo length: Int, _ body: (BorrowedBytes, _ total: Int) -> Void) {
    guard case .none = state, case .none = view else { return lendStored(key, upTo: length, body) }
    var path = paths[key]
    lend(key, upTo: length, along: &path, body)
    paths[key] = path
  }

  @inline(__always)
  private func lend(
    _ key: BorrowedBytes, upTo length: Int, along path: inout OrderedTreeSearchHint,
    _ body: (BorrowedBytes, Int) -> Void
  ) {
    guard case .none = state, case .none = view else { return lendStored(key, upTo: length, body) }
    memory.withValue(of: key.memory, along: &path) { body(BorrowedBytes($0).part(upTo: length), $0.count) }
  }

  @inline(never)
  private func lendStored(_ key: BorrowedBytes, upTo length: Int, _ body: (BorrowedBytes, Int) -> Void) {
    if Self.lend(key, upTo: length, from: state, heads, body) { return }
    if view?.lendChange(to: key.memory, { body(BorrowedBytes($0).part(upTo: length), $0.count) }) == true {
      return
    }
    if let found = part(0..<length, of: key.array) { found.bytes.lend { body($0, found.total) } }
  }

  /// Lends a value without a copy. Returns false if there is no state, if the heads may have the answer, or if the
  /// value has chunks.
  ///
  /// It is static, because a method would copy both references through the runtime's generic code.
  @inline(never)
  private static func lend(
    _ key: BorrowedBytes, upTo length: Int, from state: MachineState?, _ heads: LargeValuePrefixCache?,
    _ body: (BorrowedBytes, Int) -> Void
  ) -> Bool {
    guard let state, let heads, !heads.mayKnow(upTo: length) else { return false }
    let lookup = state.withValue(of: key.memory) { value in
      if length <= LargeValuePrefixCache.kept.upperBound { heads.note(read: BorrowedBytes(value), of: key) }
      body(BorrowedBytes(value).part(upTo: length), value.count)
    }
    return if case .chunked = lookup { false } else { true }
  }

  /// Makes the next lookups of some keys faster.
  func warm(keys: Range<Int>, _ write: (Int, inout ByteArrayBuilder) -> Void) {
    if let state { state.warm(keys, write) } else { memory.warm(keys, write) }
  }

  func scan(from lower: Bytes, to upper: Bytes?, upTo length: Int, _ visit: (Bytes, ValuePart) -> Bool) {
    if let state { return state.scan(from: lower, to: upper, upTo: length, visit) }
    if let view { return view.scan(from: lower, to: upper, upTo: length, visit) }
    memory.scan(from: lower, to: upper, upTo: length, visit)
  }

  // MARK: - Changing

  /// Copies a short pair into the store, or removes its key, if `accepts` returns true for the former value. That is nil
  /// if there is none. Returns whether it did.
  @inline(__always)
  mutating func put(_ value: BorrowedBytes?, for key: BorrowedBytes, if accepts: (BorrowedBytes?) -> Bool)
    -> Bool
  {
    guard let state else {
      guard !isBlank else { return true }
      let path = paths[key]
      let before = StoredTable.number(in: key) == StoredTable.removals.rawValue ? memory.bytes : nil
      let isPut = memory.put(value?.memory, for: key.memory, along: path) {
        accepts($0.map { BorrowedBytes($0) })
      }
      if let before { removalBytes += memory.bytes - before }
      return isPut
    }
    var wasLong = false
    let isPut = state.put(value?.memory, for: key.memory) { former in
      wasLong = former?.count ?? 0 >= LargeValuePrefixCache.longBytes
      return accepts(former.map { BorrowedBytes($0) })
    }
    if isPut, wasLong { heads?.note(written: nil, for: key.array) }
    return isPut
  }

  /// Copies a short pair into the store, or removes its key. A database isn't asked for the former value.
  mutating func write(borrowed value: BorrowedBytes?, for key: BorrowedBytes, isAbsent: Bool) {
    guard let state else {
      _ = put(value, for: key) { _ in true }
      return
    }
    if let heads, heads.mayKnow(upTo: 0) { heads.note(written: nil, for: key.array) }
    state.write(value?.memory, for: key.memory, isNew: isAbsent)
  }

  /// Sets or removes a value.
  ///
  /// - Parameter isAbsent: Whether the caller knows that there is no former value.
  mutating func write(_ value: Bytes?, for key: Bytes, isAbsent: Bool = false) {
    if let state {
      heads?.note(written: value, for: key)
      guard let value else { return state.delete(key) }
      return isAbsent ? state.add(value, for: key) : state.put(value, for: key)
    }
    let before = memory.bytes
    if let value { if !isBlank { memory.put(value, for: key) } } else { memory.delete(key) }
    if StoredTable(of: key) == .removals { removalBytes += memory.bytes - before }
  }

  /// Sets or removes a value, and returns the bytes in `range` of the former one.
  mutating func exchange(_ value: Bytes?, for key: Bytes, returning range: Range<Int>) -> ValuePart? {
    if let state {
      heads?.note(written: value, for: key)
      return state.exchange(value, for: key, returning: range)
    }
    if let value { return isBlank ? nil : memory.exchange(value, for: key, returning: range) }
    let former = memory.part(range, of: key)
    if case .some = former { memory.delete(key) }
    return former
  }

  /// Returns whether the value of a key is only on the disk, in chunks. ``revert(_:)`` can then undo the changes that the
  /// running command makes to it.
  func isChunked(_ key: Bytes) -> Bool {
    key.withUnsafeBytes { state?.withValue(of: $0) { _ in } == .chunked }
  }

  func revert(_ key: Bytes) {
    heads?.note(written: nil, for: key)
    state?.revert(key)
  }

  mutating func delete(from lower: Bytes, to upper: Bytes) {
    heads?.removeAll()
    if let state { state.delete(from: lower, to: upper) } else { memory.delete(from: lower, to: upper) }
  }

  /// Removes the first keys from `lower` on, and keeps the heads of all others. Returns false if the pairs are in memory.
  func deleteAsRange(_ keys: [Bytes], from lower: Bytes) -> Bool {
    guard let state, let last = keys.last else { return false }
    for key in keys { heads?.note(written: nil, for: key) }
    state.delete(from: lower, to: last + [0])
    return true
  }

  /// Saves statistics in the node's own store, together with the pairs.
  ///
  /// The size that the indexes had before they counted stays exempt until no key is left. Counter-example to counting
  /// all of it from a level on: a full cache of short sessions evicts half of them when its upgrade ends.
  func keep(_ counts: borrowing KeyspaceStatistics, at time: UInt64, by rules: Rules) {
    guard let state else { return }
    counts.write(into: &state.counts, at: time)
    state.indexBytes = counts.indexBytes
    if !rules.countsIndexes { state.exemptIndexBytes = counts.indexBytes }
    if counts.indexBytes == 0 { state.exemptIndexBytes = 0 }
  }

  /// Returns the size that the limits on the data apply to.
  ///
  /// - Parameter codeBytes: The size of the namespaces' functions and scripts, which the statistics lack.
  func dataBytes(_ counts: borrowing KeyspaceStatistics, codeBytes: Int) -> Int {
    guard let state else { return memory.bytes - removalBytes }
    return max(counts.bytes &+ codeBytes &+ max(counts.indexBytes &- state.exemptIndexBytes, 0), 0)
  }
}
