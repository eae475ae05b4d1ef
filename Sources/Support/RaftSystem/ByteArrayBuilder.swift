/// Fills a new array whose maximum size is known. Unlike appending to an array, no step has to check whether
/// the memory is shared or must grow. Keys and records are built this way, several times for each write.
@usableFromInline package struct ByteArrayBuilder: ~Copyable {
  @usableFromInline let buffer: UnsafeMutableRawBufferPointer
  @usableFromInline var count = 0

  @inlinable init(_ buffer: UnsafeMutableRawBufferPointer) { self.buffer = buffer }

  /// Lets `fill` write from a position in the memory on, and returns the position after the last byte that it wrote.
  @inlinable @inline(__always)
  package static func fill(
    _ memory: UnsafeMutableRawBufferPointer, from start: Int = 0, _ fill: (inout ByteArrayBuilder) -> Void
  ) -> Int {
    precondition(start >= 0 && start <= memory.count, "the position is within the memory")
    var filler = ByteArrayBuilder(memory)
    filler.count = start
    fill(&filler)
    return filler.count
  }

  /// The number of bytes that still fit.
  @inlinable package var room: Int { buffer.count - count }

  @inlinable @inline(__always) package mutating func append(_ byte: UInt8) {
    precondition(count < buffer.count, "the capacity covers all bytes")
    buffer[count] = byte
    count += 1
  }

  @inlinable package mutating func append(_ bytes: [UInt8]) { bytes.withUnsafeBytes { append(raw: $0) } }

  @inlinable package mutating func append(_ bytes: ArraySlice<UInt8>) {
    bytes.withUnsafeBytes { append(raw: $0) }
  }

  @inlinable @inline(__always) package mutating func append(text: StaticString) {
    append(raw: UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
  }

  /// Appends the decimal digits of a number, of which there are at most 20.
  @inlinable package mutating func append(decimal number: UInt64) {
    var (rest, end) = (number / 10, count + 1)
    while rest > 0 { (rest, end) = (rest / 10, end &+ 1) }
    precondition(end <= buffer.count, "the capacity covers all bytes")
    var place = end
    rest = number
    while place > count {
      place &-= 1
      buffer[place] = UInt8(ascii: "0") &+ UInt8(truncatingIfNeeded: rest % 10)
      rest /= 10
    }
    count = end
  }

  @inlinable @inline(__always) package mutating func append(littleEndian value: some FixedWidthInteger) {
    withUnsafeBytes(of: value.littleEndian) { append(raw: $0) }
  }

  @inlinable @inline(__always) package mutating func append(bigEndian value: some FixedWidthInteger) {
    withUnsafeBytes(of: value.bigEndian) { append(raw: $0) }
  }

  @inlinable @inline(__always) package mutating func append(raw bytes: UnsafeRawBufferPointer) {
    precondition(bytes.count <= buffer.count - count, "the capacity covers all bytes")
    guard let target = buffer.baseAddress, let source = bytes.baseAddress else { return }
    (target + count).copyMemory(from: source, byteCount: bytes.count)
    count += bytes.count
  }
}

extension Array where Element == UInt8 {
  /// Creates an array of at most `capacity` bytes.
  @inlinable package init(upTo capacity: Int, _ fill: (inout ByteArrayBuilder) -> Void) {
    #if DEBUG
    self.init(repeating: 0, count: capacity)
    #else
    // With optimization, this takes half the time. The other initializers look up the array's type at run time.
    self.init(repeatElement(0, count: capacity))
    #endif
    let filled = overwrite(from: 0, fill)
    if filled < capacity { removeLast(capacity - filled) }
  }

  /// Overwrites the bytes from `start` on, and returns the position after the last one that was written.
  @inlinable @inline(__always)
  package mutating func overwrite(from start: Int, _ fill: (inout ByteArrayBuilder) -> Void) -> Int {
    withUnsafeMutableBytes { ByteArrayBuilder.fill($0, from: start, fill) }
  }

  /// Appends at most `size` bytes.
  @inlinable @inline(__always)
  package mutating func append(upTo size: Int, _ fill: (inout ByteArrayBuilder) -> Void) {
    let start = count
    append(contentsOf: repeatElement(0, count: size))
    let end = overwrite(from: start, fill)
    if end < count { removeLast(count - end) }
  }

  /// Appends zeros. This module is optimized in debug builds too, where its callers would take seconds for a long value.
  package mutating func append(zeros count: Int) { append(contentsOf: repeatElement(0, count: count)) }
}
