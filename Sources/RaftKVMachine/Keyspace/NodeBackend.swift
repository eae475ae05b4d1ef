import RaftCore
import RaftStore

/// The storage for a node's data, which is in memory until the node provides its own store.
///
/// The keyspace and the commands use this concrete type, not a protocol, so that the compiler can specialize
/// the code. With a generic store, each write takes a fifth longer.
@_documentation(visibility: package)
public struct NodeBackend: Sendable {
  private var memory = MemoryBackend()
  /// Whether it discards everything, to validate a snapshot without keeping it.
  private var isBlank = false
  /// The memory use of ``RemovedKeys``. It is bounded, and isn't data that a client could free.
  private var removalBytes = 0
  private var state: MachineState?
  private var view: MachineStateView?
  /// The former values of the pairs that change while it's open.
  var undoLog = UndoLog()
  /// The ranges that were removed since the ``undoLog`` was opened.
  private var cleared = ClearedRanges()
  private var heads: LongValueHeads?
  /// The action between parts of a long scan; nil except in a copy for a long read. It changes no result.
  var pause: (@Sendable () -> Void)?

  /// Creates an empty backend in memory.
  public init() {}

  /// Creates a backend on the node's store, including its existing data.
  init(in state: MachineState) { (self.state, heads) = (state, LongValueHeads()) }

  /// Creates a backend that shows a read-only view of the data at one instant.
  init(_ view: MachineStateView) { self.view = view }

  /// A backend that discards everything written to it.
  package static var blank: NodeBackend {
    var backend = NodeBackend()
    backend.isBlank = true
    return backend
  }

  /// Returns the value of `key`, or nil if it's absent.
  package func get(_ key: Bytes) -> Bytes? {
    if let layer = cleared.layer(of: key) { return cleared.layers[layer].pairs.get(key) }
    if let state { return state.get(key) }
    if let view { return view.get(key) }
    return memory.get(key)
  }

  /// Returns the bytes in `range` of the value of `key`, or nil if the key is absent.
  package func part(_ range: Range<Int>, of key: Bytes) -> ValuePart? {
    if let layer = cleared.layer(of: key) { return cleared.layers[layer].pairs.part(range, of: key) }
    if let state { return part(range, of: key, in: state) }
    if let view { return view.part(range, of: key) }
    return memory.part(range, of: key)
  }

  private func part(_ range: Range<Int>, of key: Bytes, in state: MachineState) -> ValuePart? {
    if let known = heads?.part(range, of: key) { return known }
    guard let found = state.part(range, of: key) else { return nil }
    if range.upperBound <= LongValueHeads.kept.upperBound, LongValueHeads.keeps(key, valueBytes: found.total),
      let head = state.part(LongValueHeads.kept, of: key)
    {
      heads?.note(head, of: key)
    }
    return found
  }

  /// Lends the value of `key` to `body`. Returns false if the key is absent.
  func withValue(of key: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer) -> Void) -> Bool {
    guard cleared.layers.isEmpty, case .none = view else {
      return get(Bytes(key))?.withUnsafeBytes(body) != nil
    }
    if let state { return state.withValue(of: key, body) }
    return memory.withValue(of: key, body)
  }

  /// Sets a short value if `accepts` agrees to replace the former one. Returns false if nothing has changed, which is
  /// also the case while ranges are hidden.
  mutating func put(
    _ value: UnsafeRawBufferPointer, for key: UnsafeRawBufferPointer,
    if accepts: (_ former: UnsafeRawBufferPointer?) -> Bool
  ) -> Bool {
    guard cleared.layers.isEmpty, !isBlank else { return false }
    guard undoLog.isOpen else { return write(value, for: key, if: accepts) }
    var former: Bytes?
    let isWritten = write(value, for: key) { found in
      guard accepts(found) else { return false }
      former = found.map { Bytes($0) }
      return true
    }
    if isWritten { undoLog.note(Bytes(key), former: former) }
    return isWritten
  }

  @inline(__always)
  private mutating func write(
    _ value: UnsafeRawBufferPointer, for key: UnsafeRawBufferPointer,
    if accepts: (_ former: UnsafeRawBufferPointer?) -> Bool
  ) -> Bool {
    guard let state else { return memory.put(value, for: key, if: accepts) }
    return state.put(value, for: key) { $0?.count ?? 0 < LongValueHeads.longBytes && accepts($0) }
  }

  /// Closes the ``undoLog``, and makes its changes permanent.
  mutating func keepChanges() {
    undoLog.close()
    guard !cleared.layers.isEmpty else { return }
    for layer in Swift.exchange(&cleared.layers, with: []) {
      delete(from: layer.lower, to: layer.upper)
      layer.pairs.scan(from: layer.lower, to: layer.upper) { key, value in
        write(value, for: key)
        return true
      }
    }
  }

  /// Undoes the changes after a position in the ``undoLog``.
  mutating func undo(to mark: UndoLog.Mark) {
    while let step = undoLog.takeStep(after: mark) {
      switch step {
      case .restore(let key, let former): write(former, for: key)
      case .uncover: cleared.layers.removeLast()
      }
    }
  }

  /// Sets or removes the value of `key`, without noting the former one.
  private mutating func write(_ value: Bytes?, for key: Bytes) {
    if let layer = cleared.layer(of: key) {
      guard let value else { return cleared.layers[layer].pairs.delete(key) }
      return cleared.layers[layer].pairs.put(value, for: key)
    }
    heads?.note(written: value, for: key)
    let before = memory.bytes
    defer { if StoredTable(of: key) == .removals { removalBytes += memory.bytes - before } }
    if let value {
      if let state { state.put(value, for: key) } else if !isBlank { memory.put(value, for: key) }
    } else {
      if let state { state.delete(key) } else { memory.delete(key) }
    }
  }

  /// Returns the number in a record of 8 bytes, little-endian, or 0 if there is none.
  func number(at key: Bytes) -> UInt64 {
    guard let bytes = get(key), bytes.count == 8 else { return 0 }
    return bytes.littleEndian(at: 0)
  }

  /// Sets `key` to a number of 8 bytes, little-endian.
  mutating func put(number: UInt64, for key: Bytes) {
    var bytes: Bytes = []
    bytes.append(littleEndian: number)
    put(bytes, for: key)
  }

  /// Sets the value of `key`, which must be absent.
  mutating func add(_ value: Bytes, for key: Bytes) {
    assert(get(key) == nil, "otherwise, removing the key could bring back its former value")
    if undoLog.isOpen { undoLog.note(key, former: nil) }
    guard cleared.layer(of: key) == nil else { return write(value, for: key) }
    heads?.note(written: value, for: key)
    if let state { state.add(value, for: key) } else { memory.put(value, for: key) }
  }

  /// Sets or removes the value of `key`, and returns the previous value.
  mutating func replace(_ value: Bytes?, for key: Bytes) -> Bytes? {
    let former: Bytes?
    if cleared.layer(of: key) != nil {
      former = get(key)
      write(value, for: key)
    } else if let state {
      heads?.note(written: value, for: key)
      former = state.exchange(value, for: key, returning: 0..<Int.max)?.bytes
    } else if let value {
      former = memory.exchange(value, for: key, returning: 0..<Int.max)?.bytes
    } else {
      former = get(key)
      if former != nil { memory.delete(key) }
    }
    if undoLog.isOpen { undoLog.note(key, former: former) }
    return former
  }

  private mutating func record(_ key: Bytes) {
    if undoLog.isOpen { undoLog.note(key, former: get(key)) }
  }

  /// Sets the value of `key`.
  package mutating func put(_ value: Bytes, for key: Bytes) {
    record(key)
    write(value, for: key)
  }

  /// Sets the value of `key`, and returns the bytes in `range` of the previous value, or nil if there was
  /// none.
  package mutating func exchange(_ value: Bytes, for key: Bytes, returning range: Range<Int>) -> ValuePart? {
    if undoLog.isOpen { return replace(value, for: key).map { ValuePart(range, of: $0) } }
    heads?.note(written: value, for: key)
    if let state { return state.exchange(value, for: key, returning: range) }
    return memory.exchange(value, for: key, returning: range)
  }

  /// Removes `key` if it exists.
  package mutating func delete(_ key: Bytes) {
    record(key)
    write(nil, for: key)
  }

  /// The memory use of all pairs; nil if they are in the node's store.
  package var memoryBytes: Int? { state == nil ? memory.bytes - removalBytes : nil }

  /// Saves statistics in the node's store, together with the pairs.
  func keep(_ counts: KeyspaceCounts, at time: UInt64) {
    if let state { counts.write(into: &state.counts, at: time) }
  }

  /// Removes all keys with `lower <= key < upper`, however many there are.
  package mutating func delete(from lower: Bytes, to upper: Bytes) {
    if undoLog.isOpen {
      guard !cleared.hide(from: lower, to: upper) else { return undoLog.noteClearedRange() }
      var keys: [Bytes] = []
      scan(from: lower, to: upper, upTo: 0) { key, _ in
        keys.append(key)
        return true
      }
      for key in keys { delete(key) }
      return
    }
    heads?.removeAll()
    if let state { state.delete(from: lower, to: upper) } else { memory.delete(from: lower, to: upper) }
  }

  /// Visits the pairs with `lower <= key < upper` in ascending order, until `visit` returns false.
  package func scan(from lower: Bytes, to upper: Bytes?, _ visit: (Bytes, Bytes) -> Bool) {
    guard cleared.layers.isEmpty, pause == nil else {
      return scan(from: lower, to: upper, upTo: .max) { visit($0, $1.bytes) }
    }
    if let state { return state.scan(from: lower, to: upper, visit) }
    if let view { return view.scan(from: lower, to: upper, visit) }
    memory.scan(from: lower, to: upper, visit)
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

  private func scanStore(
    from lower: Bytes, to upper: Bytes?, upTo length: Int, _ visit: (Bytes, ValuePart) -> Bool
  ) {
    guard let pause else { return scanAtOnce(from: lower, to: upper, upTo: length, visit) }
    var count = 0
    scanAtOnce(from: lower, to: upper, upTo: length) { key, value in
      count += 1
      if count % 64 == 0 { pause() }
      return visit(key, value)
    }
  }

  private func scanAtOnce(
    from lower: Bytes, to upper: Bytes?, upTo length: Int, _ visit: (Bytes, ValuePart) -> Bool
  ) {
    if let state { return state.scan(from: lower, to: upper, upTo: length, visit) }
    if let view { return view.scan(from: lower, to: upper, upTo: length, visit) }
    memory.scan(from: lower, to: upper, upTo: length, visit)
  }
}
