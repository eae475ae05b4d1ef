import RaftCore

import struct RaftSystem.ByteArrayBuilder

/// The words of a request in the format of the log, each with a 4-byte length before it.
///
/// They share the memory that they were read from. The subscript returns a copy of a word, and ``slice(_:)``
/// avoids the copy. With a separate array for each word, a leader spent a fifth of its time on allocating and
/// freeing arrays.
public struct Words: Sendable {
  /// The words with their lengths.
  @usableFromInline package let bytes: ArraySlice<UInt8>
  /// The number of words.
  public let count: Int
  /// The position of each word, if there are so many that counting would be slow.
  @usableFromInline let places: [UInt32]?

  @inlinable static var countedOff: Int { 8 }

  /// - Parameter bytes: Exactly `count` words, and nothing else.
  @inlinable package init(_ bytes: consuming ArraySlice<UInt8>, count: Int) {
    places = count > Self.countedOff ? Self.places(in: bytes, count: count) : nil
    self.bytes = bytes
    self.count = count
  }

  @usableFromInline static func places(in bytes: ArraySlice<UInt8>, count: Int) -> [UInt32] {
    bytes.lend { bytes in
      var (places, rest) = ([UInt32](repeating: 0, count: count), bytes)
      for index in 0..<count {
        places[index] = UInt32(bytes.count - rest.count)
        _ = rest.takeWord()
      }
      return places
    }
  }

  /// The same words in memory of their own. Counter-example to keeping a shared request: each of ten thousand waiting
  /// clients counts as a few bytes, and holds on to all that it sent with them.
  package var detached: Words { Words(bytes.array[...], count: count) }

  /// Creates the words of a request.
  public init(_ words: some Sequence<Bytes>) {
    let words = Array(words)
    let bytes = Bytes(upTo: words.reduce(0) { $0 + 4 + $1.count }) { filler in
      for word in words {
        filler.append(littleEndian: UInt32(word.count))
        filler.append(word)
      }
    }
    self.init(bytes[...], count: words.count)
  }

  /// Returns the word at `index` without copying it.
  @inlinable package func slice(_ index: Int) -> ArraySlice<UInt8> {
    let place = place(of: index)
    let start = bytes.startIndex &+ place &+ 4
    return bytes[start..<start &+ length(at: place)]
  }

  /// Returns the size of the word at `index` in bytes.
  @inlinable package func length(of index: Int) -> Int { length(at: place(of: index)) }

  /// The size of the longest word.
  package var longest: Int { indices.reduce(0) { Swift.max($0, length(of: $1)) } }

  /// Lends the word at `index` to `body`, which must not keep it.
  @inlinable @inline(__always)
  package func withWord<Result>(_ index: Int, _ body: (UnsafeRawBufferPointer) -> Result) -> Result {
    let place = place(of: index)
    let end = place + 4 + length(at: place)
    precondition(end <= bytes.count, "a word lies within the bytes")
    return bytes.withUnsafeBytes { body(UnsafeRawBufferPointer(rebasing: $0[place + 4..<end])) }
  }

  /// Returns the ``keyword`` of the word at `index`, in uppercase.
  package func option(_ index: Int) -> String {
    withWord(index) { word in
      word.count <= 64 && word.allSatisfy { $0 < 0x80 } ? BorrowedBytes(word).capitals : "\u{FFFD}"
    }
  }

  /// Returns the word at `index` as an integer; nil if it isn't one.
  func integer(_ index: Int) -> Int64? { withWord(index) { NumberText.integer(borrowed: BorrowedBytes($0)) } }

  /// Whether the word at `index` is an option of capital letters, in any case.
  func has(_ option: StaticString, at index: Int) -> Bool {
    withWord(index) { BorrowedBytes($0).spells(option) }
  }

  /// Returns the distance of a word's length from the start of ``bytes``.
  @inlinable @inline(__always) func place(of index: Int) -> Int {
    precondition(index >= 0 && index < count, "there is such a word")
    if count > Self.countedOff, let place = places?[index] { return Int(place) }
    var (place, left) = (0, index)
    while left > 0 { (place, left) = (place &+ 4 &+ length(at: place), left &- 1) }
    return place
  }

  @inlinable @inline(__always) func length(at place: Int) -> Int {
    bytes.withUnsafeBytes {
      precondition(place <= $0.count &- 4, "a length lies within the bytes")
      return Int(UInt32(littleEndian: $0.loadUnaligned(fromByteOffset: place, as: UInt32.self)))
    }
  }
}

extension BorrowedBytes {
  /// The text, with the letters of ASCII in uppercase.
  var capitals: String {
    String(unsafeUninitializedCapacity: count) { text in
      for place in 0..<count { text[place] = self[place] &- 0x61 < 26 ? self[place] &- 0x20 : self[place] }
      return count
    }
  }

  /// Whether these are the letters of an option, in any case.
  func spells(_ option: StaticString) -> Bool {
    guard count == option.utf8CodeUnitCount else { return false }
    for place in 0..<count where self[place] & 0xDF != option.utf8Start[place] { return false }
    return true
  }

  /// Returns the number in the four bytes from `offset` on, lowest first; nil if they aren't all there.
  @inline(__always)
  func length(at offset: Int) -> Int? {
    guard offset >= 0, offset <= count &- 4 else { return nil }
    return Int(UInt32(littleEndian: memory.loadUnaligned(fromByteOffset: offset, as: UInt32.self)))
  }

  /// Removes and returns the first word in the bytes of ``Words``.
  mutating func takeWord() -> BorrowedBytes {
    precondition(count >= 4, "a length lies within the bytes")
    let word = part(from: 4, upTo: Int(UInt32(littleEndian: memory.loadUnaligned(as: UInt32.self))))
    self = part(from: 4 + word.count)
    return word
  }
}

extension Words: RandomAccessCollection, ExpressibleByArrayLiteral {
  /// Creates the words of a request.
  public init(arrayLiteral elements: Bytes...) { self.init(elements) }

  /// The index of the first word.
  @inlinable public var startIndex: Int { 0 }
  /// The index after the last word.
  @inlinable public var endIndex: Int { count }
  /// Returns a copy of a word.
  public subscript(index: Int) -> Bytes { withWord(index) { BorrowedBytes($0).array } }
}

extension Words: Hashable {
  /// Whether the words are the same.
  public static func == (one: Words, other: Words) -> Bool {
    one.count == other.count && one.bytes == other.bytes
  }

  /// Hashes the words.
  public func hash(into hasher: inout Hasher) { hasher.combine(bytes) }
}
