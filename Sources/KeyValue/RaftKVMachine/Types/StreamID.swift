import RaftCore

import struct RaftSystem.ByteArrayBuilder

/// The ID of a stream entry. It consists of a time in milliseconds, and a number that distinguishes entries
/// with the same time.
struct StreamID: Hashable, Comparable {
  var time: UInt64 = 0
  var number: UInt64 = 0

  static let zero = StreamID()
  static let last = StreamID(time: .max, number: .max)

  static func < (one: Self, other: Self) -> Bool { (one.time, one.number) < (other.time, other.number) }

  var text: String { "\(time)-\(number)" }

  /// The same text as a reply.
  var reply: Reply {
    let text = Bytes(upTo: 41) {
      $0.append(decimal: time)
      $0.append(UInt8(ascii: "-"))
      $0.append(decimal: number)
    }
    return .bulk(text)
  }

  /// The next ID; nil if this is the last one.
  var next: StreamID? {
    if number < .max { return StreamID(time: time, number: number + 1) }
    return time < .max ? StreamID(time: time + 1) : nil
  }

  /// The previous ID; nil if this is the first one.
  var previous: StreamID? {
    if number > 0 { return StreamID(time: time, number: number - 1) }
    return time > 0 ? StreamID(time: time - 1, number: .max) : nil
  }

  /// The place of the entry. Its first byte keeps it below the end of all places.
  var place: Bytes { Bytes(upTo: 17, appendPlace) }
  var inlinePlace: InlineBytes { InlineBytes(upTo: 17, appendPlace) }

  func appendPlace(to bytes: inout ByteArrayBuilder) {
    bytes.append(0)
    bytes.append(bigEndian: time)
    bytes.append(bigEndian: number)
  }

  init(time: UInt64 = 0, number: UInt64 = 0) { (self.time, self.number) = (time, number) }

  /// Creates an ID from its ``place``.
  init(_ place: Bytes) { self = place.lend { StreamID(borrowed: $0) } }

  init(borrowed place: BorrowedBytes) {
    guard place.count == 17 else { return }
    (time, number) = (place.littleEndian(at: 1).byteSwapped, place.littleEndian(at: 9).byteSwapped)
  }

  /// Parses an ID in the format of clients.
  ///
  /// - Parameter missing: The default for the second part.
  init(_ text: ArraySlice<UInt8>, missing: UInt64 = 0) throws(CommandError) {
    guard let id = Self.parsed(text, missing: missing) else { throw Self.invalid }
    self = id
  }

  static var invalid: CommandError {
    CommandError("ERR Invalid stream ID specified as stream command argument")
  }

  private static func parsed(_ text: ArraySlice<UInt8>, missing: UInt64) -> StreamID? {
    let dash = text.firstIndex(of: UInt8(ascii: "-"))
    guard let time = whole(text[..<(dash ?? text.endIndex)]) else { return nil }
    guard let dash else { return StreamID(time: time, number: missing) }
    return whole(text[(dash + 1)...]).map { StreamID(time: time, number: $0) }
  }

  static func whole(_ digits: ArraySlice<UInt8>) -> UInt64? {
    guard !digits.isEmpty, digits.count <= 20 else { return nil }
    var value: UInt64 = 0
    for byte in digits {
      guard let digit = NumberText.digit(byte) else { return nil }
      let (shifted, overflow) = value.multipliedReportingOverflow(by: 10)
      let (sum, overflowed) = shifted.addingReportingOverflow(UInt64(digit))
      guard !overflow, !overflowed else { return nil }
      value = sum
    }
    return value
  }
}

/// The state of a stream in addition to its entries.
struct StreamState {
  /// The ID of the last entry ever added.
  var last = StreamID.zero
  /// The highest ID of a deleted entry.
  var deleted = StreamID.zero
  /// The number of entries ever added.
  var added: UInt64 = 0

  static let bytes = StoredCollection.detailsBytes

  init() {}

  init(_ details: Bytes) {
    guard details.count == Self.bytes else { return }
    last = StreamID(time: details.bigEndian(at: 1), number: details.bigEndian(at: 9))
    deleted = StreamID(time: details.bigEndian(at: 18), number: details.bigEndian(at: 26))
    added = details.littleEndian(at: 34)
  }

  /// Whether entries after an ID may have been deleted.
  func mayLackEntries(after id: StreamID) -> Bool { deleted != .zero && id <= deleted }

  /// Returns the number of entries ever added up to an ID, or nil if it's unknown.
  func added(through id: StreamID, first: StreamID?, count: Int) -> UInt64? {
    guard added > 0 else { return 0 }
    guard id < last else { return id == last ? added : nil }
    guard let first else { return added }
    guard deleted == .zero || deleted < first, id <= first else { return nil }
    return added - min(UInt64(count), added) + (id == first ? 1 : 0)
  }

  func write(to details: inout ByteArrayBuilder) {
    last.appendPlace(to: &details)
    deleted.appendPlace(to: &details)
    details.append(littleEndian: added)
  }
}

/// The encoding of a stream entry, which is a list of fields with their values.
enum StreamEntryCodec {
  static func encoded(_ words: [Bytes]) -> InlineBytes {
    InlineBytes(upTo: words.reduce(0) { $0 + 4 + $1.count }) { entry in
      for word in words {
        entry.append(littleEndian: UInt32(word.count))
        entry.append(word)
      }
    }
  }

  /// Returns the entry with the last words of a request, which already have its format.
  static func encoded(_ request: Words, from index: Int) -> ArraySlice<UInt8> {
    request.bytes.dropFirst(request.place(of: index))
  }

  /// Lends each complete word.
  private static func visitWords(in value: some ByteString, _ body: (BorrowedBytes) -> Void) {
    value.lend {
      var rest = $0
      while let length = rest.length(at: 0), length <= rest.count - 4 { body(rest.takeWord()) }
    }
  }

  static func words(_ value: some ByteString) -> [Bytes] {
    var words: [Bytes] = []
    copyWords(of: value, to: &words)
    return words
  }

  /// Replaces some words with those of an entry. Their arrays are used again if they are long enough.
  static func copyWords(of value: some ByteString, to words: inout [Bytes]) {
    var count = 0
    visitWords(in: value) {
      if count < words.count { $0.copy(to: &words[count]) } else { words.append($0.array) }
      count += 1
    }
    if count < words.count { words.removeLast(words.count - count) }
  }

  static func wordCount(_ value: some ByteString) -> Int {
    var count = 0
    visitWords(in: value) { _ in count += 1 }
    return count
  }

  static func pairs(_ value: Bytes) -> [(Bytes, Bytes)] {
    let words = words(value)
    return stride(from: 0, to: words.count - 1, by: 2).map { (words[$0], words[$0 + 1]) }
  }

  /// Returns a stream entry in the format of clients.
  static func reply(for record: SortedIndexRecord, _ meter: inout WorkMeter) throws(CommandError) -> Reply {
    var words: [Reply] = []
    words.reserveCapacity(4)
    visitWords(in: record.value) { words.append(.bulk($0.array)) }
    // Reading the entry pays for a few words only. An empty word takes far more work than its four bytes.
    try meter.charge(max(words.count - 16, 0) * 2 * WorkMeter.wordUnits)
    try meter.gather(items: 1 + words.count / 2)
    return .array([StreamID(record.place).reply, .array(words)])
  }

  /// Returns stream entries in the format of clients.
  static func replies(for records: [SortedIndexRecord], _ meter: inout WorkMeter) throws(CommandError)
    -> [Reply]
  {
    var found: [Reply] = []
    for record in records { found.append(try reply(for: record, &meter)) }
    return found
  }
}
