import RaftCore
import RaftStore

import struct RaftSystem.ByteArrayBuilder
import struct RaftSystem.ByteBuffer

/// Bytes in one piece of memory: an array, a word of a request, or ``InlineBytes``.
protocol ByteString {
  var count: Int { get }
  /// The bytes as a slice. Arrays and slices share their memory with it.
  var slice: ArraySlice<UInt8> { get }
  /// The bytes as an array, which is a copy unless they are in one.
  var array: Bytes { get }
  /// Lends the bytes to `body`, which must not keep them.
  func lend<Result>(_ body: (BorrowedBytes) -> Result) -> Result
}

extension ByteString {
  /// Lends the bytes to a `body` that may fail.
  @inline(__always)
  func borrow<Value>(_ body: (BorrowedBytes) throws(CommandError) -> Value) throws(CommandError) -> Value {
    try lend { bytes in Result<Value, CommandError> { () throws(CommandError) in try body(bytes) } }.get()
  }

  /// Lends these bytes and others.
  @inline(__always)
  func borrow<Value>(
    with other: some ByteString, _ body: (BorrowedBytes, BorrowedBytes) throws(CommandError) -> Value
  ) throws(CommandError) -> Value {
    try borrow { first throws(CommandError) in
      try other.borrow { second throws(CommandError) in try body(first, second) }
    }
  }
}

extension Bytes {
  /// Creates a copy that has room for more bytes.
  init(copying bytes: BorrowedBytes, spare: Int) {
    self.init()
    reserveCapacity(bytes.count + spare)
    append(contentsOf: bytes.elements)
  }

  /// Replaces a part with the `size` bytes that `fill` writes.
  mutating func splice(_ range: Range<Int>, size: Int, _ fill: (inout ByteArrayBuilder) -> Void) {
    resize(range, to: size)
    _ = overwrite(from: range.lowerBound, fill)
  }

  /// Gives a part another size, for the caller to overwrite. `replaceSubrange` would take ten instructions for each new byte.
  mutating func resize(_ range: Range<Int>, to size: Int) {
    precondition(
      range.lowerBound >= 0 && range.upperBound <= count && size >= 0, "the part lies within the bytes")
    let (growth, moved) = (size - range.count, count - range.upperBound)
    guard growth != 0 else { return }
    #if DEBUG
    if growth > 0 { self += Bytes(repeating: 0, count: growth) }
    #else
    if growth > 0 { append(contentsOf: repeatElement(0, count: growth)) }
    #endif
    withUnsafeMutableBytes {
      guard let start = $0.baseAddress else { return }
      (start + range.lowerBound + size).copyMemory(from: start + range.upperBound, byteCount: moved)
    }
    if growth < 0 { removeLast(-growth) }
  }
}

extension Array: ByteString where Element == UInt8 {
  var slice: ArraySlice<UInt8> { self[...] }
  var array: Bytes { self }

  @inline(__always)
  func lend<Result>(_ body: (BorrowedBytes) -> Result) -> Result {
    withUnsafeBytes { body(BorrowedBytes($0)) }
  }
}

extension ArraySlice: ByteString where Element == UInt8 {
  var slice: ArraySlice<UInt8> { self }
  var array: Bytes { lend { $0.array } }

  @inline(__always)
  func lend<Result>(_ body: (BorrowedBytes) -> Result) -> Result {
    withUnsafeBytes { body(BorrowedBytes($0)) }
  }
}

/// A view of bytes that is valid only during the call that lends it. Every access is checked against its bounds.
struct BorrowedBytes: ByteString {
  // The start of a buffer is optional, which would cost a test with every access.
  private let start: UnsafeRawPointer
  let count: Int

  private init(start: UnsafeRawPointer, count: Int) { (self.start, self.count) = (start, count) }

  @inline(__always)
  init(_ memory: UnsafeRawBufferPointer) {
    self.init(
      start: memory.baseAddress ?? UnsafeRawPointer(("" as StaticString).utf8Start), count: memory.count)
  }

  static var empty: BorrowedBytes { BorrowedBytes(UnsafeRawBufferPointer(start: nil, count: 0)) }

  /// Lends the bytes that `fill` writes, which are at most `size`. Unless they are long, they are on the stack.
  @inline(__always)
  static func lend(upTo size: Int, _ fill: (inout ByteArrayBuilder) -> Void, to body: (BorrowedBytes) -> Void)
  {
    withUnsafeTemporaryAllocation(byteCount: size, alignment: 1) {
      body(
        BorrowedBytes(UnsafeRawBufferPointer(start: $0.baseAddress, count: ByteArrayBuilder.fill($0, fill))))
    }
  }

  /// Does the same for a `body` that may fail.
  @inline(__always)
  static func borrow<Value>(
    upTo size: Int, _ fill: (inout ByteArrayBuilder) -> Void,
    to body: (BorrowedBytes) throws(CommandError) -> Value
  ) throws(CommandError) -> Value {
    try withUnsafeTemporaryAllocation(byteCount: size, alignment: 1) { room in
      let bytes = BorrowedBytes(
        UnsafeRawBufferPointer(start: room.baseAddress, count: ByteArrayBuilder.fill(room, fill)))
      return Result<Value, CommandError> { () throws(CommandError) in try body(bytes) }
    }.get()
  }

  /// The memory, for the stores and containers that copy from it.
  var memory: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: start, count: count) }
  var elements: UnsafeBufferPointer<UInt8> {
    UnsafeBufferPointer(start: start.assumingMemoryBound(to: UInt8.self), count: count)
  }
  var array: Bytes { count == 0 ? [] : Bytes(elements) }
  var slice: ArraySlice<UInt8> { array[...] }
  var text: String { String(decoding: memory, as: UTF8.self) }

  @inline(__always)
  func lend<Result>(_ body: (BorrowedBytes) -> Result) -> Result { body(self) }

  subscript(offset: Int) -> UInt8 {
    precondition(offset >= 0 && offset < count, "the byte lies within the bytes")
    return start.load(fromByteOffset: offset, as: UInt8.self)
  }

  /// Returns the number in the eight bytes from `offset` on, lowest first.
  func littleEndian(at offset: Int) -> UInt64 {
    precondition(offset >= 0 && offset <= count &- 8, "the number lies within the bytes")
    return UInt64(littleEndian: start.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
  }

  func equals(_ other: BorrowedBytes) -> Bool {
    count == other.count && compare(memory: memory, other.memory) == 0
  }

  /// Returns up to `length` bytes from `start` on, as far as they reach.
  func part(from start: Int = 0, upTo length: Int = .max) -> BorrowedBytes {
    precondition(start >= 0 && length >= 0, "a part has no negative bounds")
    let skipped = min(start, count)
    return BorrowedBytes(start: self.start + skipped, count: min(length, count &- skipped))
  }

  @inline(__always)
  func part(_ range: Range<Int>) -> BorrowedBytes { part(from: range.lowerBound, upTo: range.count) }
}

/// A stored key or a record. Up to ``capacity`` bytes are in the value itself, so building a short one allocates no
/// memory. More bytes are in an array, which the stores and the history share instead of copying it.
struct InlineBytes: ByteString, Sendable {
  private typealias Line = (UInt64, UInt64, UInt64, UInt64, UInt64, UInt64, UInt64, UInt64)

  /// The number of bytes that fit into the value itself.
  static var capacity: Int { MemoryLayout<(Line, Line)>.size }

  private var room: (Line, Line) = ((0, 0, 0, 0, 0, 0, 0, 0), (0, 0, 0, 0, 0, 0, 0, 0))
  private(set) var count = 0
  /// All bytes; nil if they are in ``room``.
  private var long: Bytes?

  /// Creates the bytes that `fill` writes, which are at most `size`.
  @inline(__always)
  init(upTo size: Int, _ fill: (inout ByteArrayBuilder) -> Void) {
    if size <= Self.capacity {
      count = withUnsafeMutableBytes(of: &room) { ByteArrayBuilder.fill($0, fill) }
    } else {
      long = Self.allocate(upTo: size, fill)
      count = long?.count ?? 0
    }
  }

  /// Creates the eight bytes of a number, lowest first.
  @inline(__always)
  init(littleEndian number: UInt64) { self.init(upTo: 8) { $0.append(littleEndian: number) } }

  @inline(never)
  private static func allocate(upTo size: Int, _ fill: (inout ByteArrayBuilder) -> Void) -> Bytes {
    Bytes(upTo: size, fill)
  }

  var array: Bytes { long ?? lend { $0.array } }
  var slice: ArraySlice<UInt8> { array[...] }

  @inline(__always)
  func lend<Result>(_ body: (BorrowedBytes) -> Result) -> Result {
    if let long { return long.lend(body) }
    let count = count
    return withUnsafeBytes(of: room) { body(BorrowedBytes($0).part(upTo: count)) }
  }
}

extension ByteBuffer {
  /// Lends the bytes to a `body` that may fail.
  @inline(__always)
  func borrow(_ body: (BorrowedBytes) throws(CommandError) -> Void) throws(CommandError) {
    try withMemory { memory in Result { () throws(CommandError) in try body(BorrowedBytes(memory)) } }.get()
  }
}

extension ByteArrayBuilder {
  @inline(__always)
  mutating func append(string: some ByteString) { string.lend { append(raw: $0.memory) } }

  /// Appends the lowest `length` bytes of a number, highest first, so that the bytes sort like the numbers.
  @inline(__always)
  mutating func append(bigEndian number: UInt64, length: Int) {
    withUnsafeBytes(of: number.bigEndian) { append(string: BorrowedBytes($0).part(from: 8 - length)) }
  }
}
