import RaftCore

/// Reads the elements of a string that packs several: a listpack, its predecessors, or a set of integers.
struct ListpackReader {
  enum Layout { case listpack, ziplist, zipmap, intset }

  private enum Element {
    case text(Range<Int>)
    case integer(Int64)
  }

  private let input: RDBInput
  private let bytes: Bytes
  private let layout: Layout
  private var position = 0
  /// The position after the last element.
  private var end: Int
  /// The size of each integer of a set, in bytes.
  private var width = 0
  /// Whether the next element of a zipmap is a value.
  private var isAtValue = false

  private static var damaged: RDBError {
    .damaged("a listpack, ziplist or other packed collection has inconsistent lengths")
  }

  /// - Parameter input: The input that the bytes came from, which counts the work.
  init(_ layout: Layout, _ bytes: Bytes, from input: RDBInput) throws {
    (self.input, self.layout, self.bytes, end) = (input, layout, bytes, bytes.count)
    let first = try littleEndian(layout == .zipmap ? 1 : 4)
    if layout == .zipmap {
      end -= 1
      guard bytes.last == 0xFF else { throw Self.damaged }
    } else if layout == .intset {
      let count = try littleEndian(4)
      guard [2, 4, 8].contains(first), first * count == end - position else { throw Self.damaged }
      width = Int(first)
    } else {
      end -= 1
      _ = try range(layout == .listpack ? 2 : 6)
      guard first == bytes.count, bytes.last == 0xFF else { throw Self.damaged }
    }
  }

  var isEmpty: Bool { position >= end }

  /// Returns the next element. An integer becomes its decimal text.
  mutating func text() throws(RDBError) -> Bytes {
    switch try element() {
    case .text(let range): Bytes(bytes[range])
    case .integer(let number): Bytes(decimal: number)
    }
  }

  mutating func integer() throws(RDBError) -> Int64 {
    guard case .integer(let number) = try element() else { throw Self.damaged }
    return number
  }

  private mutating func element() throws(RDBError) -> Element {
    try input.spend(128)
    switch layout {
    case .intset: return try signed(width)
    case .ziplist: return try ziplistElement()
    case .zipmap: return try zipmapElement()
    case .listpack:
      let start = position
      let element = try listpackElement()
      // The element's length follows, for reading backwards, with seven bits in each byte. For a length whose bits
      // are all set, some versions start with a needless zero.
      let bits = Int.bitWidth - (position - start).leadingZeroBitCount
      _ = try range((bits + 6) / 7 + (position < end && bytes[position] == 0 ? 1 : 0))
      return element
    }
  }

  private mutating func listpackElement() throws(RDBError) -> Element {
    let first = try littleEndian(1)
    switch first {
    case ..<0x80: return .integer(Int64(first))
    case ..<0xC0: return .text(try range(Int(first & 0x3F)))
    case ..<0xE0: return .integer(Int64(signed: first << 8 | (try littleEndian(1)), bits: 13))
    case ..<0xF0: return .text(try range(Int((first & 0xF) << 8 | (try littleEndian(1)))))
    case 0xF0: return .text(try range(Int(try littleEndian(4))))
    case 0xF1...0xF3: return try signed(Int(first - 0xEF))
    case 0xF4: return try signed(8)
    default: throw Self.damaged
    }
  }

  private mutating func ziplistElement() throws(RDBError) -> Element {
    // The length of the previous element comes first.
    if try littleEndian(1) == 0xFE { _ = try range(4) }
    let first = try littleEndian(1)
    switch first {
    case ..<0x40: return .text(try range(Int(first)))
    case ..<0x80: return .text(try range(Int((first & 0x3F) << 8 | (try littleEndian(1)))))
    case 0x80: return .text(try range(Int(try littleEndian(4).byteSwapped >> 32)))
    case 0xC0: return try signed(2)
    case 0xD0: return try signed(4)
    case 0xE0: return try signed(8)
    case 0xF0: return try signed(3)
    case 0xFE: return try signed(1)
    case 0xF1...0xFD: return .integer(Int64(first - 0xF1))
    default: throw Self.damaged
    }
  }

  private mutating func zipmapElement() throws(RDBError) -> Element {
    var count = try littleEndian(1)
    if count == 0xFE { count = try littleEndian(4) }
    // A value may have unused bytes after it.
    let spare = isAtValue ? try littleEndian(1) : 0
    isAtValue.toggle()
    return .text(try range(Int(count + spare)).prefix(Int(count)))
  }

  private mutating func range(_ count: Int) throws(RDBError) -> Range<Int> {
    guard count <= end - position else { throw Self.damaged }
    position += count
    return position - count..<position
  }

  private mutating func littleEndian(_ count: Int) throws(RDBError) -> UInt64 {
    var number: UInt64 = 0
    for index in try range(count).reversed() { number = number << 8 | UInt64(bytes[index]) }
    return number
  }

  private mutating func signed(_ count: Int) throws(RDBError) -> Element {
    .integer(Int64(signed: try littleEndian(count), bits: 8 * count))
  }
}
