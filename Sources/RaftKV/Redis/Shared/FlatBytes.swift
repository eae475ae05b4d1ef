/// A growing buffer that is used again and again. Unlike an array, it needn't check before each byte whether it's shared.
struct FlatBytes: ~Copyable {
  private var memory = UnsafeMutableRawBufferPointer(start: nil, count: 0)
  private(set) var count = 0

  /// The maximum size of the memory that an empty buffer keeps, in bytes.
  private static var keptBytesMax: Int { 64 << 10 }

  init() {}

  deinit { memory.deallocate() }

  /// The bytes in a range. They are valid until the buffer changes.
  subscript(range: Range<Int>) -> UnsafeRawBufferPointer {
    precondition(range.lowerBound >= 0 && range.upperBound <= count, "the range is within the buffer")
    return UnsafeRawBufferPointer(rebasing: memory[range])
  }

  @inline(__always)
  mutating func append(_ bytes: UnsafeRawBufferPointer) {
    if bytes.count > memory.count - count { grow(by: bytes.count) }
    guard let target = memory.baseAddress, let source = bytes.baseAddress else { return }
    (target + count).copyMemory(from: source, byteCount: bytes.count)
    count += bytes.count
  }

  @inline(__always)
  mutating func append(littleEndian value: some FixedWidthInteger) {
    withUnsafeBytes(of: value.littleEndian) { append($0) }
  }

  @inline(__always)
  mutating func append(text: StaticString) {
    append(UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
  }

  /// Appends the decimal digits of a number.
  mutating func append(decimal number: UInt64) {
    var unit: UInt64 = 1
    while number / 10 >= unit { unit *= 10 }
    while unit > 0 {
      append(littleEndian: UInt8(ascii: "0") + UInt8(number / unit % 10))
      unit /= 10
    }
  }

  /// Removes all but the first bytes.
  mutating func keepFirst(_ count: Int) { self.count = min(max(count, 0), self.count) }

  mutating func removeAll() {
    count = 0
    guard memory.count > Self.keptBytesMax else { return }
    memory.deallocate()
    memory = UnsafeMutableRawBufferPointer(start: nil, count: 0)
  }

  @inline(never)
  private mutating func grow(by more: Int) {
    let larger = UnsafeMutableRawBufferPointer.allocate(
      byteCount: max(count + more, 2 * memory.count, 512), alignment: 8)
    larger.copyMemory(from: self[0..<count])
    memory.deallocate()
    memory = larger
  }
}
