import RaftCore

import struct RaftSystem.ByteFiller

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
  @usableFromInline var places: [UInt32] = []

  private static let countedOff = 8

  /// - Parameter bytes: Exactly `count` words, and nothing else.
  package init(_ bytes: ArraySlice<UInt8>, count: Int) {
    self.bytes = bytes
    self.count = count
    guard count > Self.countedOff else { return }
    places.reserveCapacity(count)
    var place = bytes.startIndex
    for _ in 0..<count {
      places.append(UInt32(place - bytes.startIndex))
      place += 4 + length(at: place)
    }
  }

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
    return bytes[place + 4..<place + 4 + length(at: place)]
  }

  /// Returns the size of the word at `index` in bytes.
  @inlinable package func length(of index: Int) -> Int { length(at: place(of: index)) }

  /// The size of the longest word.
  package var longest: Int { indices.reduce(0) { Swift.max($0, length(of: $1)) } }

  @inlinable func place(of index: Int) -> Int {
    precondition(index >= 0 && index < count, "there is such a word")
    guard places.isEmpty else { return bytes.startIndex + Int(places[index]) }
    var place = bytes.startIndex
    for _ in 0..<index { place += 4 + length(at: place) }
    return place
  }

  @inlinable func length(at place: Int) -> Int {
    Int(bytes[place]) | Int(bytes[place + 1]) << 8 | Int(bytes[place + 2]) << 16 | Int(bytes[place + 3]) << 24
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
  @inlinable public subscript(index: Int) -> Bytes { Bytes(slice(index)) }
}

extension Words: Hashable {
  /// Whether the words are the same.
  public static func == (one: Words, other: Words) -> Bool {
    one.count == other.count && one.bytes == other.bytes
  }

  /// Hashes the words.
  public func hash(into hasher: inout Hasher) { hasher.combine(bytes) }
}
