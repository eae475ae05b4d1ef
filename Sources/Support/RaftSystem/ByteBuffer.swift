/// Bytes that grow at their end. It keeps spare bytes there, so a whole line or record is added with one check for
/// room, where an array would need one for each part.
@usableFromInline package struct ByteBuffer: Sendable {
  /// The bounds on the number of spare bytes that it adds at once.
  private static var spareBytes: (min: Int, max: Int) { (96, 16 << 10) }

  @usableFromInline var storage: [UInt8] = []
  @usableFromInline var filled = 0

  package init() {}

  /// Creates a buffer with room for some bytes. Nothing reads spare bytes, so they aren't cleared.
  package init(capacity: Int) { storage = [UInt8](unsafeUninitializedCapacity: capacity) { $1 = capacity } }

  @inlinable package var count: Int { filled }
  @inlinable package var isEmpty: Bool { filled == 0 }
  /// The size of its memory in bytes.
  @inlinable package var capacity: Int { storage.capacity }

  /// Adds the bytes that `fill` writes, which are at most `size`.
  @inlinable @inline(__always)
  package mutating func append(upTo size: Int, _ fill: (inout ByteArrayBuilder) -> Void) {
    if size > storage.count - filled { grow(by: size) }
    filled = storage.overwrite(from: filled, fill)
  }

  @inlinable package mutating func append(_ bytes: ArraySlice<UInt8>) {
    append(upTo: bytes.count) { $0.append(bytes) }
  }

  /// Lends the bytes to `body`, which must not keep them.
  @inlinable @inline(__always)
  package func withMemory<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
    storage.withUnsafeBytes { body(UnsafeRawBufferPointer(rebasing: $0[..<filled])) }
  }

  /// Removes and returns all bytes. The buffer keeps no memory, because most clients are idle most of the time.
  package mutating func take() -> [UInt8] {
    if filled < storage.count { storage.removeLast(storage.count - filled) }
    filled = 0
    return exchange(&storage, with: [])
  }

  /// Removes and returns the last bytes.
  package mutating func takeLast(_ count: Int) -> [UInt8] {
    precondition(count >= 0 && count <= filled, "the buffer has so many bytes")
    defer { filled -= count }
    return withMemory { [UInt8]($0.suffix(count)) }
  }

  /// Removes all bytes. It keeps its memory for the next ones, unless that is large.
  @inlinable package mutating func removeAll(keepingUpTo bytesMax: Int = 8 << 10) {
    filled = 0
    if storage.count > bytesMax { storage = [] }
  }

  @usableFromInline @inline(never)
  mutating func grow(by size: Int) {
    let spare = min(max(3 * filled, Self.spareBytes.min), Self.spareBytes.max)
    // Room for a long value isn't cleared first. Otherwise, a debug build would send only a few MiB per second.
    if size > max(storage.capacity, Self.spareBytes.max) {
      var larger = ByteBuffer(capacity: filled + size + spare)
      larger.append(storage[..<filled])
      self = larger
      return
    }
    storage.append(contentsOf: repeatElement(0, count: filled + size + spare - storage.count))
  }
}
