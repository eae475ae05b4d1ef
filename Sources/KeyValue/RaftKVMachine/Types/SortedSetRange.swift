import RaftCore

/// A range of members in a sorted set, as requested by a command.
enum SortedSetRange {
  case ranks(Int64, Int64)
  case scores(lower: ScoreBound, upper: ScoreBound)
  case texts(lower: LexBound, upper: LexBound)

  var isOfRanks: Bool { if case .ranks = self { true } else { false } }

  struct ScoreBound {
    var score: Double
    var isIncluded: Bool

    init(_ text: ArraySlice<UInt8>) throws(CommandError) {
      isIncluded = text.first != UInt8(ascii: "(")
      guard let score = ScoreText.parse(isIncluded ? text : text.dropFirst()) else {
        throw CommandError("ERR min or max is not a float")
      }
      self.score = score
    }

    init(_ score: Double, isIncluded: Bool) { (self.score, self.isIncluded) = (score, isIncluded) }

    /// Returns the bound as the inclusive start of a range if `isLower` is true, and otherwise as its
    /// exclusive end.
    func place(isLower: Bool) -> Bytes? {
      let place = ScoredMember.place(of: score)
      return isIncluded == isLower ? place : place.afterAllWithPrefix
    }
  }

  enum LexBound {
    case start
    case end
    case text(Bytes, isIncluded: Bool)

    init(_ text: ArraySlice<UInt8>) throws(CommandError) {
      switch text.first {
      case UInt8(ascii: "-") where text.count == 1: self = .start
      case UInt8(ascii: "+") where text.count == 1: self = .end
      case UInt8(ascii: "["): self = .text(Bytes(text.dropFirst()), isIncluded: true)
      case UInt8(ascii: "("): self = .text(Bytes(text.dropFirst()), isIncluded: false)
      default: throw CommandError("ERR min or max not valid string range item")
      }
    }

    /// Whether the bound, as a lower bound, allows a member.
    func isBelow(_ member: ArraySlice<UInt8>) -> Bool {
      guard case .text(let text, let isIncluded) = self else { return true }
      return isIncluded ? !member.lexicographicallyPrecedes(text) : text.lexicographicallyPrecedes(member)
    }

    /// Whether the bound, as an upper bound, allows a member.
    func isAbove(_ member: ArraySlice<UInt8>) -> Bool {
      guard case .text(let text, let isIncluded) = self else { return true }
      return isIncluded ? !text.lexicographicallyPrecedes(member) : member.lexicographicallyPrecedes(text)
    }
  }

  enum Kind {
    case ranks, scores, texts
  }

}

extension Range<Int> {
  /// Creates the range between two inclusive positions. Negative positions count from the end.
  init(from start: Int64, through stop: Int64, count: Int) {
    let length = Int64(count)
    let first = Swift.max(start < 0 ? start + length : start, 0)
    let last = Swift.min(stop < 0 ? stop + length : stop, length - 1)
    self = first <= last ? Int(first)..<Int(last) + 1 : 0..<0
  }
}
