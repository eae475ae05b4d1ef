/// Reads the words of requests in place, from a socket's bytes or from the format of the log.
struct WordScanner {
  private let bytes: UnsafeRawBufferPointer
  /// The number of bytes that it has read.
  private(set) var place = 0

  init(_ bytes: UnsafeRawBufferPointer) { self.bytes = bytes }

  var isAtEnd: Bool { place == bytes.count }

  // MARK: - The Redis protocol

  /// Reads a line with a mark and up to five digits, without leading zeros. Returns nil for anything else.
  @inline(__always)
  mutating func number(after mark: Unicode.Scalar) -> Int? {
    guard place < bytes.count, bytes[place] == UInt8(ascii: mark) else { return nil }
    var (number, end) = (0, place + 1)
    while end < bytes.count, end <= place + 5, bytes[end] &- 0x30 < 10 {
      number = 10 * number + Int(bytes[end] - 0x30)
      end += 1
      if number == 0 { break }
    }
    guard end > place + 1, hasLineBreak(at: end) else { return nil }
    place = end + 2
    return number
  }

  /// Reads a bulk string. Returns nil if it hasn't arrived whole, or has an unusual form.
  @inline(__always)
  mutating func bulk() -> UnsafeRawBufferPointer? {
    guard let length = number(after: "$"), hasLineBreak(at: place + length) else { return nil }
    defer { place += length + 2 }
    return UnsafeRawBufferPointer(rebasing: bytes[place..<place + length])
  }

  @inline(__always)
  private func hasLineBreak(at place: Int) -> Bool {
    place + 1 < bytes.count && bytes[place] == 0x0D && bytes[place + 1] == 0x0A
  }

  // MARK: - The log

  /// Reads a number of 4 bytes.
  @inline(__always)
  mutating func count() -> Int {
    precondition(place + 4 <= bytes.count, "the node has written these calls itself")
    defer { place += 4 }
    return Int(UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: place, as: UInt32.self)))
  }

  /// Reads a word with its length.
  @inline(__always)
  mutating func word() -> UnsafeRawBufferPointer {
    let length = count()
    precondition(place + length <= bytes.count, "the node has written these calls itself")
    defer { place += length }
    return UnsafeRawBufferPointer(rebasing: bytes[place..<place + length])
  }
}
