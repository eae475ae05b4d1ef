import RaftCore

import struct RaftSystem.ByteArrayBuilder

/// A member of a sorted set.
struct ScoredMember: Hashable {
  var member: Bytes
  var score: Double

  /// Returns the common prefix of the places of all members with a score. These prefixes sort like the
  /// scores.
  static func place(of score: Double) -> Bytes { ScoredMember([], score).place }

  /// The place among all members, which are ordered by score, and then by their bytes.
  var place: Bytes { Bytes(upTo: 8 + member.count) { Self.write(placeOf: member, score: score, to: &$0) } }

  @inline(__always)
  static func write(placeOf member: some ByteString, score: Double, to place: inout ByteArrayBuilder) {
    // Both zeros have the same place.
    let bits = (score == 0 ? 0 : score).bitPattern
    place.append(bigEndian: bits >> 63 == 0 ? bits | 1 << 63 : ~bits)
    place.append(string: member)
  }

  init(_ member: Bytes, _ score: Double) { (self.member, self.score) = (member, score) }

  /// The value stored at the member's place. It marks a score of negative zero, which has the same place as
  /// zero.
  var mark: Bytes { Self.needsMark(score) ? [1] : [] }

  static func needsMark(_ score: Double) -> Bool { score == 0 && score.sign == .minus }

  /// Creates a member from its ``place`` and ``mark``.
  init(at place: BorrowedBytes, _ mark: Bytes) {
    self.init(place.part(from: 8).array, Self.score(at: place, mark))
  }

  static func score(at place: BorrowedBytes, _ mark: some ByteString) -> Double {
    let bits: UInt64 = place.count < 8 ? 1 << 63 : place.littleEndian(at: 0).byteSwapped
    return mark.count == 0 ? Double(bitPattern: bits >> 63 == 0 ? ~bits : bits & ~(1 << 63)) : -0.0
  }
}
