import RaftSystem

/// A node of a ``RowTree``, with its sorted entries in the same allocation. Only its sole owner changes it.
///
/// Counter-example to an array: in a large table, a search waits for the memory of the node, then of the array's header, and then
/// of its entries. Here, the parent knows all of those addresses, and fetches them at once.
final class RowNode: ManagedBuffer<RowNode.Header, RowNode.Entry> {
  struct Header {
    var count = 0
    let capacity: Int
    let isLeaf: Bool
  }

  /// In a leaf, the object is a row, or nil for a removed one. In a branch, it is a node, and the key is a lower bound for that.
  struct Entry {
    var key: RowKey
    var object: AnyObject?

    @inline(__always) var row: TableObject? { object.map { unsafeDowncast($0, to: TableObject.self) } }
  }

  /// A node has room for one more, which makes its parent split it.
  static var entriesMax: Int { 32 }

  static func make(isLeaf: Bool, capacity: Int = entriesMax + 1) -> RowNode {
    unsafeDowncast(
      create(minimumCapacity: capacity) { _ in Header(capacity: capacity, isLeaf: isLeaf) }, to: RowNode.self)
  }

  deinit {
    prefetchObjects()
    start.deinitialize(count: count)
  }

  @inline(__always) private var start: UnsafeMutablePointer<Entry> {
    withUnsafeMutablePointerToElements { $0 }
  }
  @inline(__always) private var fields: UnsafeMutablePointer<Header> {
    withUnsafeMutablePointerToHeader { $0 }
  }

  @inline(__always) var count: Int { fields.pointee.count }
  @inline(__always) var isLeaf: Bool { fields.pointee.isLeaf }
  @inline(__always) var hasRoom: Bool { count < fields.pointee.capacity }
  /// They are valid while the node lives, and until their number changes.
  @inline(__always) var entries: UnsafeMutableBufferPointer<Entry> { .init(start: start, count: count) }

  // MARK: - Reading

  /// Returns the position of the last entry that isn't above a key, or -1.
  @inline(__always)
  func position(of key: RowKey) -> Int {
    let entries = entries
    var (lower, upper) = (0, entries.count)
    while lower < upper {
      let middle = (lower &+ upper) &>> 1
      let high = entries[middle].key.high
      let isBelow = key.high == high ? key < entries[middle].key : key.high < high
      if isBelow { upper = middle } else { lower = middle &+ 1 }
    }
    return lower &- 1
  }

  @inline(__always)
  func child(_ position: Int) -> RowNode {
    prefetchObject(at: position, bytes: 64 + (Self.entriesMax + 1) * MemoryLayout<Entry>.stride)
    return unsafeDowncast(entries[position].object.unsafelyUnwrapped, to: RowNode.self)
  }

  /// Fetches all objects into the processor's cache. Retaining or releasing them would wait for one after the other.
  func prefetchObjects() { for position in 0..<count { prefetchObject(at: position, bytes: 64) } }

  /// It reads the bare address, because a reference would be retained first.
  @inline(__always)
  private func prefetchObject(at position: Int, bytes: Int) {
    let field = UnsafeRawPointer(start + position) + MemoryLayout<RowKey>.stride
    if let address = field.load(as: UnsafeRawPointer?.self) {
      SystemAllocator.prefetch(address, bytes: bytes)
    }
  }

  /// Returns a copy with the full capacity.
  func copy() -> RowNode {
    let copy = Self.make(isLeaf: isLeaf)
    prefetchObjects()
    copy.open(0..<count).initialize(from: start, count: count)
    return copy
  }

  // MARK: - Changing

  /// Returns a child, after copying it if others share it.
  @inline(__always)
  func ownedChild(_ position: Int) -> RowNode {
    if !isKnownUniquelyReferenced(&entries[position].object) {
      entries[position].object = child(position).copy()
    }
    return unsafeDowncast(entries[position].object.unsafelyUnwrapped, to: RowNode.self)
  }

  func insert(_ entry: Entry, at position: Int) { open(position..<position + 1).initialize(to: entry) }

  func remove(at position: Int) {
    (start + position).deinitialize(count: 1)
    close(position..<position + 1)
  }

  /// Moves entries to another node, without touching their objects.
  func move(_ range: Range<Int>, to other: RowNode, at position: Int) {
    other.open(position..<position + range.count).moveInitialize(
      from: start + range.lowerBound, count: range.count)
    close(range)
  }

  /// Makes an uninitialized gap among the entries, and returns its address.
  private func open(_ gap: Range<Int>) -> UnsafeMutablePointer<Entry> {
    precondition(
      gap.lowerBound <= count && count + gap.count <= fields.pointee.capacity,
      "a node has room for new entries")
    (start + gap.upperBound).moveInitialize(from: start + gap.lowerBound, count: count - gap.lowerBound)
    fields.pointee.count += gap.count
    return start + gap.lowerBound
  }

  private func close(_ gap: Range<Int>) {
    (start + gap.lowerBound).moveInitialize(from: start + gap.upperBound, count: count - gap.upperBound)
    fields.pointee.count -= gap.count
  }
}
