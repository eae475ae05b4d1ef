import RaftCore
import RaftSystem

/// Bytes that are valid only during the call that lends them. Reading them counts no references, and is checked against their bounds.
struct LuaText: RandomAccessCollection {
  private let start: UnsafeRawPointer
  let count: Int

  init(start: UnsafeRawPointer, count: Int) { (self.start, self.count) = (start, count) }

  init(_ word: StaticString) { self.init(start: word.utf8Start, count: word.utf8CodeUnitCount) }

  @inline(__always) init(_ memory: UnsafeRawBufferPointer) {
    self.init(start: memory.baseAddress ?? LuaText("").start, count: memory.count)
  }

  var startIndex: Int { 0 }
  var endIndex: Int { count }
  var memory: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: start, count: count) }

  subscript(place: Int) -> UInt8 {
    precondition(UInt(bitPattern: place) < UInt(bitPattern: count), "the byte lies within the text")
    return start.load(fromByteOffset: place, as: UInt8.self)
  }

  /// It calls nothing, because Swift would retain the owners of both texts for any call.
  @inline(__always) func equals(_ other: LuaText) -> Bool {
    guard count == other.count else { return false }
    func differ<Word: FixedWidthInteger & BitwiseCopyable>(_: Word.Type, at place: Int) -> Bool {
      start.loadUnaligned(fromByteOffset: place, as: Word.self)
        != other.start.loadUnaligned(fromByteOffset: place, as: Word.self)
    }
    var place = start == other.start ? count : 0
    while place &+ 8 <= count {
      if differ(UInt64.self, at: place) { return false }
      place &+= 8
    }
    while place < count {
      if differ(UInt8.self, at: place) { return false }
      place &+= 1
    }
    return true
  }

  func equals(_ word: StaticString) -> Bool { equals(LuaText(word)) }

  func precedes(_ other: LuaText) -> Bool {
    let order = memcmp(start, other.start, Swift.min(count, other.count))
    return order == 0 ? count < other.count : order < 0
  }

  func part(_ range: Range<Int>) -> LuaText {
    precondition(range.lowerBound >= 0 && range.upperBound <= count, "the part lies within the text")
    return LuaText(start: start + range.lowerBound, count: range.count)
  }

  /// Returns the position of the first such byte from `first` on, or ``count`` if there is none.
  func place(of byte: UInt8, from first: Int) -> Int {
    guard (0..<count).contains(first), let found = memchr(start + first, Int32(byte), count - first) else {
      return count
    }
    return UnsafeRawPointer(found) - start
  }

  var array: Bytes { isEmpty ? [] : Bytes(memory.assumingMemoryBound(to: UInt8.self)) }
}

extension Bytes {
  @inline(__always) func withText<Value>(_ body: (LuaText) -> Value) -> Value {
    withUnsafeBytes { body(LuaText($0)) }
  }

  /// Lends the bytes to a `body` that may fail.
  @inline(__always) func lendText<Value>(_ body: (LuaText) throws(LuaError) -> Value) throws(LuaError)
    -> Value
  {
    try withUnsafeBufferPointer { bytes throws(LuaError) in try body(LuaText(UnsafeRawBufferPointer(bytes))) }
  }
}

extension ByteBuffer {
  @inline(__always) mutating func append(_ byte: UInt8) { append(upTo: 1) { $0.append(byte) } }

  @inline(__always) mutating func append(text: LuaText) {
    append(upTo: text.count) { $0.append(raw: text.memory) }
  }

  @inline(__always) mutating func append(bytes: Bytes) { append(upTo: bytes.count) { $0.append(bytes) } }

  @inline(__always) mutating func append(word: StaticString) {
    append(upTo: word.utf8CodeUnitCount) { $0.append(text: word) }
  }

  mutating func append(_ byte: UInt8, times count: Int) {
    guard count > 0 else { return }
    append(upTo: count) { for _ in 0..<count { $0.append(byte) } }
  }

  /// Appends the lowest `count` bytes of a number.
  mutating func append(_ bits: UInt64, count: Int, isBigEndian: Bool) {
    append(upTo: count) {
      for place in 0..<count {
        $0.append(UInt8(truncatingIfNeeded: bits >> (8 * (isBigEndian ? count - 1 - place : place))))
      }
    }
  }
}

extension LuaRun {
  /// The size up to which a string is built in memory that the run keeps, and then copied.
  private static var keptTextBytesMax: Int { 32 << 10 }

  /// Returns the string that `write` appends to an empty buffer. `write` may call the script.
  @inline(__always) func makeString(_ write: (inout ByteBuffer) throws(LuaError) -> Void) throws(LuaError)
    -> LuaValue
  {
    var text = exchange(&spareText, with: ByteBuffer())
    try write(&text)
    guard text.count <= Self.keptTextBytesMax else { return .string(text.take()) }
    let bytes = text.withMemory { LuaText($0).array }
    text.removeAll(keepingUpTo: 2 * Self.keptTextBytesMax)
    spareText = consume text
    return .string(bytes)
  }
}
