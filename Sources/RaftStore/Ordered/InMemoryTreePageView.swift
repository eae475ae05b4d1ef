import RaftCore
import RaftSystem

/// The sorted pairs in the memory of an ``InMemoryTreePage``. It doesn't own that memory, so passing it costs nothing.
///
///     header | prefix | slots -> | free | <- records
///
/// All keys start with the prefix. A slot has the next six bytes of its key, and the distance of its record from
/// the end. Most searches therefore read only one record. A record has two fields of 16 bits, then the rest of
/// the key, then the value. A field is the length of those bytes, or names an array in `longs`, which has the
/// whole key or value. Records are in no order, and have no gaps between them.
struct InMemoryTreePageView {
  struct Header {
    var count = 0
    let prefixCount: Int
    let end: UnsafeMutableRawPointer
    var recordBytes = 0
    /// The memory that the pairs in and below the page count as.
    var weight = 0
    /// The pages below. None in a leaf, otherwise one more than the keys.
    var children: [InMemoryTreePage] = []
    /// The long keys and values. Unused places are empty.
    var longs: [Bytes] = []
  }

  /// The room for the prefix.
  static var prefixMax: Int { 48 }
  /// The lowest field that names an array.
  private static var longMark: Int { 0x8000 }
  /// The bits of a slot that hold the distance.
  private static var distanceMask: UInt64 { 0xFFFF }

  let header: UnsafeMutablePointer<Header>

  /// The slots. They are at a fixed offset, so that the processor can fetch them while it waits for the header.
  private var slots: UnsafeMutablePointer<UInt64> {
    (UnsafeMutableRawPointer(header + 1) + Self.prefixMax).assumingMemoryBound(to: UInt64.self)
  }

  var count: Int { header.pointee.count }
  var isLeaf: Bool { header.pointee.children.isEmpty }
  /// The bytes that slots and records take, and the bytes that are left for more.
  var size: Int { 8 &* count &+ header.pointee.recordBytes }
  var room: Int { header.pointee.end - UnsafeMutableRawPointer(slots) - size }

  var prefix: UnsafeRawBufferPointer {
    UnsafeRawBufferPointer(start: header + 1, count: header.pointee.prefixCount)
  }

  func child(at position: Int) -> InMemoryTreePageView { header.pointee.children[position].content }

  // MARK: - Records

  private struct Record {
    let start: UnsafeMutableRawPointer
    let keyField: Int
    let valueField: Int

    var keyBytes: Int { keyField < longMark ? keyField : 0 }
    var valueBytes: Int { valueField < longMark ? valueField : 0 }
    var size: Int { 4 + keyBytes + valueBytes }
    var restOfKey: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: start + 4, count: keyBytes) }
    var value: UnsafeMutableRawPointer { start + 4 + keyBytes }
  }

  @inline(__always)
  private func record(at position: Int) -> Record {
    precondition(position >= 0 && position < count, "a position is that of a pair")
    return record(in: slots[position])
  }

  @inline(__always)
  private func record(in slot: UInt64) -> Record {
    let start = header.pointee.end - Int(truncatingIfNeeded: slot & Self.distanceMask)
    let fields = Int(truncatingIfNeeded: start.loadUnaligned(as: UInt32.self))
    return Record(start: start, keyField: fields & 0xFFFF, valueField: fields >> 16)
  }

  private func long(_ field: Int) -> Bytes { header.pointee.longs[field - Self.longMark] }

  /// Returns a value, which is valid until the page changes.
  @inline(__always)
  func value(at position: Int) -> BorrowedKeyOrValue {
    let record = record(at: position)
    guard record.valueField < Self.longMark else { return BorrowedKeyOrValue(long(record.valueField)) }
    return BorrowedKeyOrValue(UnsafeRawBufferPointer(start: record.value, count: record.valueField))
  }

  /// Returns the length of a value; nil if it's long.
  @inline(__always)
  func shortValueCount(at position: Int) -> Int? {
    let field = record(at: position).valueField
    return field < Self.longMark ? field : nil
  }

  func key(at position: Int) -> Bytes {
    var key: Bytes = []
    copyKey(at: position, to: &key)
    return key
  }

  /// Sets `key`. Its array is used again if it has the right length and nobody has kept it.
  func copyKey(at position: Int, to key: inout Bytes) {
    let record = record(at: position)
    guard record.keyField < Self.longMark else {
      key = long(record.keyField)
      return
    }
    key.prepareToOverwrite(count: prefix.count + record.keyField)
    key.withUnsafeMutableBytes {
      guard let target = $0.baseAddress else { return }
      BorrowedKeyOrValue(prefix).copy(to: target)
      BorrowedKeyOrValue(record.restOfKey).copy(to: target + prefix.count)
    }
  }

  /// Returns the bytes that a pair would take in a page with a prefix of this length.
  func size(at position: Int, prefixCount: Int) -> Int {
    let record = record(at: position)
    return 8 + record.size + (record.keyField < Self.longMark ? prefix.count - prefixCount : 0)
  }

  /// Returns the bytes that a new pair takes in a page with a prefix of this length.
  static func size(of value: BorrowedKeyOrValue, for key: BorrowedKeyOrValue, prefixCount: Int) -> Int {
    12 &+ (key.isShort ? key.count &- prefixCount : 0) &+ (value.isShort ? value.count : 0)
  }

  /// Returns the memory that a key or value counts as. It includes a share of the free space in pages and
  /// between them, or the header of an array. It doesn't depend on the order of changes, so replicas agree.
  private static func weight(of count: Int) -> Int {
    6 &+ count &+ (count <= BorrowedKeyOrValue.shortMax ? count >> 4 : 64)
  }

  // MARK: - Searching

  /// Returns the first position whose key is not less than `key`, and whether that key is equal.
  @inline(never)
  func position(of key: UnsafeRawBufferPointer) -> (position: Int, isFound: Bool) {
    let order = comparePrefix(with: key)
    guard order == 0 else { return (order > 0 ? 0 : count, false) }
    let head = head(of: key)
    var low = slotCount(below: head, from: 0)
    guard low < count, slots[low] <= head | Self.distanceMask else { return (low, false) }
    // In a branch above several tables, most keys can have the same head.
    var high = slotCount(below: head | Self.distanceMask, from: low &+ 1)
    while low < high {
      let middle = (low &+ high) >> 1
      let order = compareKey(in: slots[middle], with: rest(of: key))
      if order == 0 { return (middle, true) }
      if order < 0 { low = middle &+ 1 } else { high = middle }
    }
    return (low, false)
  }

  /// Returns the position of the child in which `key` belongs.
  func childPosition(of key: UnsafeRawBufferPointer) -> Int {
    let (position, isFound) = position(of: key)
    return isFound ? position &+ 1 : position
  }

  /// Returns whether `key` is at a position, which may be beyond the end.
  @inline(__always)
  func has(_ key: UnsafeRawBufferPointer, at position: Int) -> Bool {
    guard position < count, slots[position] & ~Self.distanceMask == head(of: key) else { return false }
    return comparePrefix(with: key) == 0 && compareKey(in: slots[position], with: rest(of: key)) == 0
  }

  /// Starts to fetch the record that is most likely that of a key.
  func prefetchRecord(of key: UnsafeRawBufferPointer) {
    let position = slotCount(below: head(of: key), from: 0)
    guard position < count else { return }
    SystemAllocator.prefetch(header.pointee.end - Int(slots[position] & Self.distanceMask), bytes: 192)
  }

  /// Returns the part of a key that its slot holds.
  @inline(__always)
  private func head(of key: UnsafeRawBufferPointer) -> UInt64 {
    key.sortingWord(at: header.pointee.prefixCount) & ~Self.distanceMask
  }

  /// Returns the number of slots below a bound, which is at least `start`.
  @inline(__always)
  private func slotCount(below bound: UInt64, from start: Int) -> Int {
    // The processor runs ahead, and fetches several lines of slots at once. A binary search would wait for each.
    var next = start &+ 7
    while next < count, slots[next] < bound { next &+= 8 }
    next &-= 7
    while next < count, slots[next] < bound { next &+= 1 }
    return next
  }

  /// The part of a key after the prefix.
  private typealias Rest = (start: UnsafeRawPointer, count: Int)

  private func rest(of key: UnsafeRawBufferPointer) -> Rest {
    let skipped = header.pointee.prefixCount
    return ((key.baseAddress ?? UnsafeRawPointer(header)) + skipped, key.count &- skipped)
  }

  /// Compares the prefix with the start of a key. Returns 0 if the key starts with the prefix.
  @inline(__always)
  private func comparePrefix(with key: UnsafeRawBufferPointer) -> Int {
    let skipped = header.pointee.prefixCount
    guard let start = key.baseAddress, key.count >= skipped else { return compare(memory: prefix, key) }
    return Int(compareMemory(header + 1, start, skipped))
  }

  /// Compares a key of the page with one that starts with the prefix.
  @inline(__always)
  private func compareKey(in slot: UInt64, with rest: Rest) -> Int {
    let record = record(in: slot)
    guard record.keyField < Self.longMark else { return compareLongKey(record.keyField, with: rest) }
    let order = compareMemory(
      record.start + 4, rest.start, record.keyField < rest.count ? record.keyField : rest.count)
    return order == 0 ? record.keyField &- rest.count : Int(order)
  }

  @inline(never)
  private func compareLongKey(_ field: Int, with rest: Rest) -> Int {
    long(field)[prefix.count...].withUnsafeBytes {
      compare(memory: $0, UnsafeRawBufferPointer(start: rest.start, count: rest.count))
    }
  }

  // MARK: - Changing, which only the sole owner of the page may do

  /// Adds a pair whose key starts with the prefix.
  @inline(__always)
  func insert(_ value: BorrowedKeyOrValue, for key: BorrowedKeyOrValue, at position: Int) {
    let (slots, skipped) = (slots, header.pointee.prefixCount)
    let size = Self.size(of: value, for: key, prefixCount: skipped)
    let distance = header.pointee.recordBytes + size - 8
    precondition(size <= room && distance < 0xFFFF && key.count >= skipped, "the page is ready for the pair")
    precondition(position >= 0 && position <= count, "a new pair is next to another")
    let record = Record(
      start: header.pointee.end - distance, keyField: key.isShort ? key.count - skipped : keep(key.bytes),
      valueField: value.isShort ? value.count : keep(value.bytes))
    record.start.storeBytes(
      of: UInt32(truncatingIfNeeded: record.keyField | record.valueField << 16), as: UInt32.self)
    if value.isShort { value.copy(to: record.value) }
    if position < count { memmove(slots + position + 1, slots + position, 8 * (count - position)) }
    key.withMemory { key in
      slots[position] =
        key.sortingWord(at: skipped) & ~Self.distanceMask | UInt64(truncatingIfNeeded: distance)
      guard let start = key.baseAddress else { return }
      (record.start + 4).copyMemory(from: start + skipped, byteCount: record.keyBytes)
    }
    header.pointee.count += 1
    header.pointee.recordBytes = distance
    if isLeaf { header.pointee.weight += Self.weight(of: key.count) + Self.weight(of: value.count) }
  }

  /// Adds pairs of another page after all others. Their keys start with the prefix.
  func append(_ range: Range<Int>, of other: InMemoryTreePageView) {
    withUnsafeTemporaryAllocation(byteCount: BorrowedKeyOrValue.shortMax, alignment: 1) { key in
      guard let start = key.baseAddress else { return }
      let skipped = other.header.pointee.prefixCount
      BorrowedKeyOrValue(other.prefix).copy(to: start)
      for position in range {
        let record = other.record(at: position)
        BorrowedKeyOrValue(record.restOfKey).copy(to: start + skipped)
        let whole =
          record.keyField < Self.longMark
          ? BorrowedKeyOrValue(UnsafeRawBufferPointer(start: start, count: skipped + record.keyField))
          : BorrowedKeyOrValue(other.long(record.keyField))
        insert(other.value(at: position), for: whole, at: count)
      }
    }
  }

  /// Adds an array to `longs`, and returns the field that names it.
  private func keep(_ long: Bytes) -> Int {
    let place = header.pointee.longs.firstIndex { $0.isEmpty } ?? header.pointee.longs.count
    if place == header.pointee.longs.count { header.pointee.longs.append([]) }
    header.pointee.longs[place] = long
    return Self.longMark + place
  }

  /// Takes an array out of `longs`, and returns its length.
  private func drop(_ field: Int) -> Int {
    exchange(&header.pointee.longs[field - Self.longMark], with: []).count
  }

  /// Replaces a short value with one of the same length.
  @inline(__always)
  func overwrite(at position: Int, with value: UnsafeRawBufferPointer) {
    let record = record(at: position)
    precondition(record.valueBytes == value.count, "the record keeps its size")
    BorrowedKeyOrValue(value).copy(to: record.value)
  }

  /// Replaces the value of a leaf's pair, unless it needs more room, or only one of the values is long. Returns whether it did.
  func replace(at position: Int, with value: BorrowedKeyOrValue) -> Bool {
    let record = record(at: position)
    guard record.valueField < Self.longMark else {
      guard !value.isShort else { return false }
      let place = record.valueField - Self.longMark
      header.pointee.weight +=
        Self.weight(of: value.count) - Self.weight(of: header.pointee.longs[place].count)
      value.copy(over: &header.pointee.longs[place])
      return true
    }
    let growth = value.count - record.valueField
    guard value.isShort, growth <= room else { return false }
    // The value keeps its end, so its key and all lower records move.
    let lowest = header.pointee.end - header.pointee.recordBytes
    memmove(lowest - growth, lowest, record.value - lowest)
    (record.start - growth + 2).storeBytes(of: UInt16(truncatingIfNeeded: value.count), as: UInt16.self)
    value.copy(to: record.value - growth)
    if lowest == record.start {
      slots[position] &+= UInt64(truncatingIfNeeded: growth)
    } else {
      moveSlots(beyond: slots[position] & Self.distanceMask &- 1, by: growth)
    }
    header.pointee.recordBytes += growth
    header.pointee.weight += Self.weight(of: value.count) - Self.weight(of: record.valueField)
    return true
  }

  /// Changes the distance of all records that are farther from the end than a distance.
  private func moveSlots(beyond distance: UInt64, by change: Int) {
    let (slots, count, change) = (slots, count, UInt64(truncatingIfNeeded: change))
    // The compiler can work on several slots at once, because the sign of the difference replaces a comparison.
    var next = 0
    while next < count {
      slots[next] &+= (0 &- (distance &- slots[next] & Self.distanceMask) >> 63) & change
      next &+= 1
    }
  }

  /// Removes a pair, and closes the gap.
  func remove(at position: Int) {
    let (record, slots, left) = (record(at: position), slots, count - 1)
    let keyCount = record.keyField < Self.longMark ? prefix.count + record.keyField : drop(record.keyField)
    let valueCount = record.valueField < Self.longMark ? record.valueField : drop(record.valueField)
    if isLeaf { header.pointee.weight -= Self.weight(of: keyCount) + Self.weight(of: valueCount) }
    let distance = slots[position] & Self.distanceMask
    let lowest = header.pointee.end - header.pointee.recordBytes
    memmove(lowest + record.size, lowest, record.start - lowest)
    memmove(slots + position, slots + position + 1, 8 * (left - position))
    header.pointee.count = left
    if lowest != record.start { moveSlots(beyond: distance, by: -record.size) }
    header.pointee.recordBytes -= record.size
  }

  /// Fills an empty page with everything in one that has the same prefix.
  func copyAll(of other: InMemoryTreePageView) {
    precondition(count == 0 && other.size <= room, "the page is ready for the pairs")
    let bytes = other.header.pointee.recordBytes
    memcpy(slots, other.slots, 8 * other.count)
    memcpy(header.pointee.end - bytes, other.header.pointee.end - bytes, bytes)
    header.pointee.count = other.count
    header.pointee.recordBytes = bytes
    header.pointee.weight = other.header.pointee.weight
    header.pointee.children = other.header.pointee.children
    header.pointee.longs = other.header.pointee.longs
  }
}
