import RaftSystem

/// Reads the words of requests in place, in the bytes that a client has sent.
struct RESPFramingScanner {
  private let bytes: UnsafeRawBufferPointer
  private let wordBytesMax: Int
  /// The number of bytes that it has read.
  private(set) var place = 0

  init(_ bytes: UnsafeRawBufferPointer, wordBytesMax: Int) {
    (self.bytes, self.wordBytesMax) = (bytes, wordBytesMax)
  }

  /// Returns the size of the next request as ``Words``. Returns nil if it hasn't arrived whole, or has an unusual form.
  func measureRequest() -> Int? {
    var (ahead, size) = (self, 0)
    guard let count = ahead.number(after: "*"), count > 0 else { return nil }
    for _ in 0..<count {
      guard let word = ahead.bulk() else { return nil }
      size += word.count + 4
    }
    return size
  }

  /// Reads a request, writes its ``Words``, and returns their number. Returns nil, and stays before the request, if that
  /// can't be measured or doesn't fit.
  @inline(__always)
  mutating func copyRequest(to words: inout ByteArrayBuilder) -> Int? {
    var ahead = self
    guard let count = ahead.number(after: "*"), count > 0 else { return nil }
    for _ in 0..<count {
      guard let word = ahead.bulk(), word.count &+ 4 <= words.room else { return nil }
      words.append(littleEndian: UInt32(truncatingIfNeeded: word.count))
      words.append(raw: word)
    }
    place = ahead.place
    return count
  }

  /// Reads a line with a mark and up to five digits, without leading zeros. Returns nil for anything else.
  @inline(__always)
  private mutating func number(after mark: Unicode.Scalar) -> Int? {
    guard place &+ 4 <= bytes.count, bytes[place] == UInt8(ascii: mark), digit(at: place &+ 1) < 10 else {
      return nil
    }
    var (number, end) = (digit(at: place &+ 1), place &+ 2)
    while !isLineBreak(at: end) {
      guard number > 0, number < 10_000, digit(at: end) < 10, end &+ 3 <= bytes.count else { return nil }
      (number, end) = (10 &* number &+ digit(at: end), end &+ 1)
    }
    place = end &+ 2
    return number
  }

  /// Reads a bulk string. Returns nil if it hasn't arrived whole, or has an unusual form.
  @inline(__always)
  private mutating func bulk() -> UnsafeRawBufferPointer? {
    guard let length = number(after: "$"), length <= wordBytesMax else { return nil }
    let (start, end) = (place, place &+ length)
    guard end &+ 2 <= bytes.count, isLineBreak(at: end), let base = bytes.baseAddress else { return nil }
    place = end &+ 2
    return UnsafeRawBufferPointer(start: base + start, count: length)
  }

  /// Returns 10 or more for a byte that isn't a digit.
  private func digit(at place: Int) -> Int { Int(bytes[place] &- 0x30) }

  /// The caller has checked that both bytes have arrived.
  private func isLineBreak(at place: Int) -> Bool {
    UInt16(littleEndian: bytes.loadUnaligned(fromByteOffset: place, as: UInt16.self)) == 0x0A0D
  }
}
