import RaftCore

import struct RaftSystem.ByteArrayBuilder

/// The payload of a small collection, which holds all of its members in the order that Redis gives them.
///
/// A head of 8 bytes, little-endian, has the number of rows (bits 0 to 15), the earliest expiry of a field (16 to 61), a
/// flag (62), and a 1 (63), which the number of an unpacked collection never has. Rows of ``PackedItem``s follow.
///
/// | kind | row | flag |
/// |---|---|---|
/// | hash | field, value | each row also has an expiry, or 0 |
/// | set | member | the members are integers in ascending order |
/// | sorted set | member, score | |
/// | list | element | |
struct PackedSmallCollection: Hashable, Sendable {
  // The default thresholds of Redis 7.4. They decide stored bytes, so changing one needs a feature level.

  /// The maximum number of fields in a hash, and of members in a set of integers.
  static var fieldsMax: Int { 512 }
  /// The maximum number of members in another set, or in a sorted set.
  static var membersMax: Int { 128 }
  /// The maximum length of a field, value or member in bytes.
  static var itemBytesMax: Int { 64 }
  /// The maximum size of a list in bytes.
  static var listBytesMax: Int { 8 << 10 }

  static var headBytes: Int { 8 }
  /// A bound for the size of any payload in bytes.
  static var bytesMax: Int { headBytes + fieldsMax * 3 * (itemBytesMax + 1) }
  /// The room for additions that a command starts with, in bytes.
  private static var spareBytes: Int { 128 }

  /// The payload; empty if the collection isn't packed.
  private(set) var bytes: Bytes = []
  private let kind: StoredValue.Kind
  private var head: UInt64 = 0 {
    didSet { _ = bytes.overwrite(from: 0) { [head] in $0.append(littleEndian: head) } }
  }
  /// The numbers of bytes at the start and at the end that are as they were read, apart from the head.
  private var sameStart: Int32 = 0
  private var sameEnd: Int32 = 0

  /// Creates the placeholder for a collection that isn't packed.
  init() { kind = .stream }

  /// Creates a payload without members.
  init(_ kind: StoredValue.Kind) {
    let head: UInt64 = kind == .set ? 3 << 62 : 1 << 63
    self.kind = kind
    bytes = Bytes(upTo: Self.spareBytes) { $0.append(littleEndian: head) }
    self.head = head
  }

  /// Copies a payload, or returns nil if it isn't packed.
  init?(_ kind: StoredValue.Kind, _ payload: BorrowedBytes) {
    guard let head = Self.head(of: payload, kind) else { return nil }
    self.kind = kind
    bytes = Bytes(copying: payload, spare: Self.spareBytes)
    self.head = head
    (sameStart, sameEnd) = (Int32(clamping: payload.count), Int32(clamping: payload.count))
  }

  /// Returns the head of a collection's payload, or nil if it isn't packed.
  static func head(of payload: BorrowedBytes, _ kind: StoredValue.Kind) -> UInt64? {
    kind != .stream && payload.count >= headBytes && payload[7] >= 0x80 ? payload.littleEndian(at: 0) : nil
  }

  static func fieldExpiry(inHead head: UInt64, _ kind: StoredValue.Kind) -> UInt64? {
    let time = head >> 16 & Keyspace.fieldExpiryMax
    return kind == .hash && time > 0 ? time : nil
  }

  /// Whether a payload from an untrusted source has exactly its rows, within the thresholds. Commands keep that true,
  /// even if members are repeated or out of order.
  var isReadable: Bool {
    guard count > 0, kind == .list ? bytes.count <= Self.listBytesMax : count <= Self.fieldsMax else {
      return false
    }
    return read { reader in
      for _ in 0..<count * width {
        let start = reader.offset
        reader.skip(1)
        guard kind == .list || reader.offset - start <= Self.itemBytesMax + 1 else { return false }
      }
      return reader.offset == bytes.count
    }
  }

  // MARK: - Head

  var isInUse: Bool { head != 0 }
  /// The number of rows.
  var count: Int { Int(head & 0xFFFF) }

  /// The earliest expiry of a hash's fields; nil if none expires.
  var fieldExpiry: UInt64? {
    get { Self.fieldExpiry(inHead: head, kind) }
    set { head = head & ~(Keyspace.fieldExpiryMax << 16) | min(newValue ?? 0, Keyspace.fieldExpiryMax) << 16 }
  }

  var hasExpiries: Bool { kind == .hash && head & 1 << 62 != 0 }
  var isOfIntegers: Bool { kind == .set && head & 1 << 62 != 0 }

  /// Makes a set of integers an ordinary one.
  mutating func allowTexts() { head &= ~(1 << 62) }

  /// Gives each row of a hash a place for its expiry.
  mutating func allowExpiries() {
    guard !hasExpiries else { return }
    var offset = Self.headBytes
    for _ in 0..<count {
      offset = self.offset(after: 2, from: offset)
      replace(offset..<offset, with: .integer(0))
      offset += 1
    }
    head |= 1 << 62
  }

  // MARK: - Reading

  /// The number of items in a row.
  var width: Int {
    switch kind {
    case .set, .list: 1
    case .hash where head & 1 << 62 != 0: 3
    default: 2
    }
  }

  /// The work of one pass over the rows, which may compare or move all bytes.
  var passUnits: Int { WorkMeter.wordUnits + 8 * count * width + bytes.count }

  /// Returns the work of a pass that copies some rows.
  func units(copying rows: Int) -> Int { passUnits + rows * WorkMeter.visitUnits }

  /// The number of bytes around the changes since the payload was read.
  var unchangedBytes: Int { min(Int(sameStart) + Int(sameEnd), bytes.count) }

  /// Lends a reader at the offset of an item.
  @inline(__always)
  func read<Result>(from offset: Int = headBytes, _ body: (inout PackedItemReader) -> Result) -> Result {
    bytes.lend {
      var reader = PackedItemReader(bytes: $0, offset: offset)
      return body(&reader)
    }
  }

  /// Returns the offset after some items.
  func offset(after items: Int, from start: Int) -> Int {
    read(from: start) {
      $0.skip(items)
      return min($0.offset, $0.bytes.count)
    }
  }

  func offset(ofRow index: Int) -> Int {
    index == count ? bytes.count : offset(after: index * width, from: Self.headBytes)
  }

  /// Returns the position of the first row that meets a condition, or that of the end.
  @inline(__always)
  func firstRow(where isSought: (inout PackedItemReader) -> Bool) -> (index: Int, offset: Int) {
    let (count, width) = (count, width)
    return read { reader in
      for index in 0..<count {
        var row = reader
        if isSought(&row) { return (index, reader.offset) }
        reader.skip(width)
      }
      return (count, reader.bytes.count)
    }
  }

  /// Returns the offset of the row that starts with a member, or nil if there is none.
  func find(_ member: some ByteString, _ meter: inout WorkMeter) throws(CommandError) -> Int? {
    try meter.charge(passUnits)
    let width = width
    return member.lend { sought in read { $0.row(startingWith: PackedItem(sought), width: width) } }
  }

  /// Returns what `make` reads after a member, or nil if the member is absent.
  @inline(__always)
  func value<Value>(
    of member: some ByteString, _ meter: inout WorkMeter, _ make: (inout PackedItemReader) -> Value
  )
    throws(CommandError) -> Value?
  {
    guard let row = try find(member, &meter) else { return nil }
    try meter.charge(WorkMeter.visitUnits)
    return read(from: row) {
      $0.skip(1)
      return make(&$0)
    }
  }

  /// Returns what `make` reads from each of some rows, unless that is nil.
  @inline(__always)
  func rows<Row>(_ range: Range<Int>, _ make: (inout PackedItemReader) -> Row?) -> [Row] {
    var found: [Row] = []
    found.reserveCapacity(min(range.count, count))
    visit(range) { if let made = make(&$0) { found.append(made) } }
    return found
  }

  /// Lends a reader at the start of each of some rows.
  @inline(__always)
  func visit(_ range: Range<Int>, _ body: (inout PackedItemReader) -> Void) {
    let (range, width) = (range.clamped(to: 0..<count), width)
    read(from: offset(ofRow: range.lowerBound)) { reader in
      for _ in range {
        var row = reader
        body(&row)
        reader.skip(width)
      }
    }
  }

  // MARK: - Changing

  /// Adds a row at an offset. A field starts without an expiry.
  mutating func insertRow(_ first: PackedItem, _ second: PackedItem? = nil, at offset: Int) {
    let third: PackedItem? = hasExpiries ? .integer(0) : nil
    resize(offset..<offset, to: first.size + (second?.size ?? 0) + (third?.size ?? 0))
    _ = bytes.overwrite(from: offset) {
      first.write(to: &$0)
      second?.write(to: &$0)
      third?.write(to: &$0)
    }
    head += 1
  }

  /// Removes consecutive rows, which must exist.
  mutating func removeRows(_ rows: Int = 1, at offset: Int) {
    guard rows > 0 else { return }
    resize(offset..<self.offset(after: rows * width, from: offset), to: 0)
    head -= UInt64(rows)
  }

  mutating func removeRows(_ range: Range<Int>) {
    removeRows(range.count, at: offset(ofRow: range.lowerBound))
  }

  /// Replaces an item in the row at an offset.
  mutating func set(_ item: PackedItem, column: Int, inRowAt row: Int) {
    let range = read(from: row) { reader in
      reader.skip(column)
      let start = min(reader.offset, reader.bytes.count)
      reader.skip(1)
      return start..<min(reader.offset, reader.bytes.count)
    }
    replace(range, with: item)
  }

  @inline(__always)
  private mutating func replace(_ range: Range<Int>, with item: PackedItem) {
    resize(range, to: item.size)
    _ = bytes.overwrite(from: range.lowerBound) { item.write(to: &$0) }
  }

  @inline(__always)
  private mutating func resize(_ range: Range<Int>, to size: Int) {
    sameStart = min(sameStart, Int32(clamping: range.lowerBound))
    sameEnd = min(sameEnd, Int32(clamping: bytes.count - range.upperBound))
    if size != range.count { bytes.resize(range, to: size) }
  }
}

// MARK: - The expiry of fields

extension PackedSmallCollection {
  /// Returns the expiry of the field in the row at an offset.
  func expiry(inRowAt row: Int) -> UInt64? {
    hasExpiries ? read(from: offset(after: 2, from: row)) { $0.next().expiry } : nil
  }

  /// Moves a row to the place that Redis gives its new expiry: before all fields that expire no earlier, or to the end if
  /// it has none.
  mutating func sortByExpiry(rowAt row: Int) {
    let (time, range) = (expiry(inRowAt: row), row..<offset(after: width, from: row))
    let moved = bytes[range].array
    removeRows(at: row)
    let next = firstRow { other in
      other.skip(2)
      return time.map { other.next().expiry ?? .max >= $0 } ?? false
    }
    resize(next.offset..<next.offset, to: moved.count)
    _ = bytes.overwrite(from: next.offset) { $0.append(moved) }
    head += 1
  }

  /// Returns the offset and the expiry of each row that has one.
  var expiries: [(row: Int, time: UInt64)] {
    rows(0..<count) { reader in expiry(inRowAt: reader.offset).map { (reader.offset, $0) } }
  }
}
