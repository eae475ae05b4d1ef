import RaftCore
import RaftScript
import RaftSystem

/// A member of a sorted set.
struct ScoredMember: Hashable {
  var member: Bytes
  var score: Double

  /// Returns the common prefix of the places of all members with a score. These prefixes sort like the
  /// scores.
  static func place(of score: Double) -> Bytes { ScoredMember([], score).place }

  /// The place among all members, which are ordered by score, and then by their bytes.
  var place: Bytes {
    // Both zeros have the same place.
    let bits = (score == 0 ? 0 : score).bitPattern
    return Bytes(upTo: 8 + member.count) {
      $0.append(bigEndian: bits >> 63 == 0 ? bits | 1 << 63 : ~bits)
      $0.append(member)
    }
  }

  init(_ member: Bytes, _ score: Double) { (self.member, self.score) = (member, score) }

  /// The value stored at the member's place. It marks a score of negative zero, which has the same place as
  /// zero.
  var mark: Bytes { score == 0 && score.sign == .minus ? [1] : [] }

  /// Creates a member from its ``place`` and ``mark``.
  init(_ record: PlacedRecord) {
    let (place, mark) = (record.place, record.value)
    let bits = place.count < 8 ? 1 << 63 : place.bigEndian(at: 0)
    score = mark.isEmpty ? Double(bitPattern: bits >> 63 == 0 ? ~bits : bits & ~(1 << 63)) : -0.0
    member = Bytes(place.dropFirst(8))
  }
}

extension Keyspace {
  /// Returns the score of a member.
  mutating func score(
    of member: some Collection<UInt8>, in set: StoredCollection
  ) throws(CommandError) -> Double? {
    try self.member(set.stored(member: member)).map(Self.score)
  }

  static func score(_ value: Bytes) -> Double {
    value.count == 8 ? Double(bitPattern: value.littleEndian(at: 0)) : 0
  }

  /// Sets the score of a member, which may already have another one.
  ///
  /// - Parameter isLast: Whether the member sorts after every member that the set has ever held.
  mutating func set(
    _ member: ScoredMember, formerly former: Double?, isLast: Bool = false, in set: inout StoredCollection
  ) throws(CommandError) {
    if let former {
      guard former != member.score else { return }
      try remove(at: CollectionOfOne(ScoredMember(member.member, former).place), from: set)
    } else {
      set.count += 1
    }
    let value = Bytes(upTo: 8) { $0.append(littleEndian: member.score.bitPattern) }
    try setMember(set.stored(member: member.member), to: value)
    try add(PlacedRecord(place: member.place, value: member.mark), isLast: isLast, to: &set)
    if member.member.count > 64 || set.count > 128 { set.isLarge = true }
  }

  /// Removes members, which must be in order.
  mutating func remove(_ members: [ScoredMember], from set: inout StoredCollection) throws(CommandError) {
    for member in members { try removeMember(set.stored(member: member.member)) }
    set.count -= members.count
    try remove(at: members.map(\.place), from: set)
  }

  /// Returns the members in a range of ranks, in order.
  mutating func members(
    ranked range: Range<Int>, in set: StoredCollection
  ) throws(CommandError) -> [ScoredMember] {
    try records(ranked: range, in: set).map { ScoredMember($0) }
  }

  /// Returns all members in order.
  mutating func ranked(_ set: StoredCollection) throws(CommandError) -> [ScoredMember] {
    try members(ranked: 0..<set.count, in: set)
  }
}

extension WorkMeter {
  /// Charges for a score that is unusually slow to write as text.
  mutating func charge(score: Double) throws(CommandError) { try charge(LuaNumber.extraUnits(score)) }
}

/// Conversions between scores and the text in commands.
enum ScoreText {
  /// The maximum length of the text of a score.
  private static let longest = 1_024

  /// Parses a score, or returns nil if the text is invalid.
  static func parse(_ text: ArraySlice<UInt8>) -> Double? {
    // Most scores are small integers, which convert exactly.
    if (1...15).contains(text.count), text.allSatisfy({ $0 &- 0x30 < 10 }) {
      return Double(text.reduce(0) { 10 * $0 + Int($1 - 0x30) })
    }
    guard text.count <= longest, let first = text.first, first > 0x20, let last = text.last, last > 0x20,
      let score = LuaNumber.parse(Bytes(text)), !score.isNaN
    else { return nil }
    // Only a word stands for infinity. A number that is too large is an error.
    let hasWord = text.contains { $0 | 0x20 == UInt8(ascii: "i") }
    return score.isInfinite == hasWord ? score : nil
  }

  /// Returns a score as a JSON number, with the fewest digits that identify it.
  static func shortest(_ score: Double) -> Bytes {
    // Swift writes the fewest digits, so the slow search needn't try any fewer.
    let mantissa: Bytes = Bytes(score.description.utf8.prefix { $0 != UInt8(ascii: "e") })
    let figures: Bytes = mantissa.filter { $0 >= 0x30 }
    let first: Int = figures.firstIndex { $0 != 0x30 } ?? 0
    let last: Int = figures.lastIndex { $0 != 0x30 } ?? 0
    let fewest: Int = min(last - first + 1, 17)
    let digits = (fewest...17).first {
      Double(String(decoding: LuaNumber.text(score, digits: $0), as: UTF8.self)) == score
    }
    return LuaNumber.text(score, digits: digits ?? 17)
  }

  /// Returns a score as a reply, with the fewest digits that identify it.
  static func reply(_ score: Double) -> Reply {
    .double(String(decoding: LuaNumber.text(score, digits: 17), as: UTF8.self))
  }
}
