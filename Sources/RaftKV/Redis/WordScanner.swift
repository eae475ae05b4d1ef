import RaftSystem

/// Reads the words of requests in place, in the bytes that a client has sent.
struct WordScanner {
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
  mutating func copyRequest(to words: inout ByteFiller) -> Int? {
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
    guard place < bytes.count, bytes[place] == UInt8(ascii: mark) else { return nil }
    var (number, end) = (0, place + 1)
    while end < bytes.count, end <= place + 5, bytes[end] &- 0x30 < 10 {
      number = 10 &* number &+ Int(bytes[end] &- 0x30)
      end &+= 1
      if number == 0 { break }
    }
    guard end > place + 1, hasLineBreak(at: end) else { return nil }
    place = end + 2
    return number
  }

  /// Reads a bulk string. Returns nil if it hasn't arrived whole, or has an unusual form.
  @inline(__always)
  private mutating func bulk() -> UnsafeRawBufferPointer? {
    guard let length = number(after: "$"), length <= wordBytesMax, hasLineBreak(at: place + length) else {
      return nil
    }
    defer { place += length + 2 }
    return UnsafeRawBufferPointer(rebasing: bytes[place..<place + length])
  }

  @inline(__always)
  private func hasLineBreak(at place: Int) -> Bool {
    place + 1 < bytes.count && bytes[place] == 0x0D && bytes[place + 1] == 0x0A
  }
}
