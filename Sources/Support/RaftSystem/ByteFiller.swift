import RaftCore

/// Fills a new array whose maximum size is known. Unlike appending to an array, no step has to check whether
/// the memory is shared or must grow. Keys and records are built this way, several times for each write.
@usableFromInline package struct ByteFiller: ~Copyable {
  @usableFromInline let buffer: UnsafeMutableRawBufferPointer
  @usableFromInline var count = 0

  @inlinable init(_ buffer: UnsafeMutableRawBufferPointer) { self.buffer = buffer }

  @inlinable package mutating func append(_ byte: UInt8) {
    precondition(count < buffer.count, "the capacity covers all bytes")
    buffer[count] = byte
    count += 1
  }

  @inlinable package mutating func append(_ bytes: Bytes) { bytes.withUnsafeBytes { append(raw: $0) } }

  @inlinable package mutating func append(_ bytes: ArraySlice<UInt8>) {
    bytes.withUnsafeBytes { append(raw: $0) }
  }

  @inlinable package mutating func append(littleEndian value: some FixedWidthInteger) {
    withUnsafeBytes(of: value.littleEndian) { append(raw: $0) }
  }

  @inlinable package mutating func append(bigEndian value: some FixedWidthInteger) {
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
  @inlinable package init(upTo capacity: Int, _ fill: (inout ByteFiller) -> Void) {
    #if DEBUG
    self.init(repeating: 0, count: capacity)
    #else
    // With optimization, this takes half the time. The other initializers look up the array's type at run time.
    self.init(repeatElement(0, count: capacity))
    #endif
    let filled = withUnsafeMutableBytes {
      var filler = ByteFiller($0)
      fill(&filler)
      return filler.count
    }
    if filled < capacity { removeLast(capacity - filled) }
  }
}
