import RaftCore
import RaftStore

/// A range of members in a sorted set, as requested by a command.
enum SortedRange {
  case ranks(Int64, Int64)
  case scores(lower: ScoreBound, upper: ScoreBound)
  case texts(lower: TextBound, upper: TextBound)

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

    /// Returns the bound as the inclusive start of a range if `isLower` is true, and otherwise as its
    /// exclusive end.
    func place(isLower: Bool) -> Bytes? {
      let place = ScoredMember.place(of: score)
      return isIncluded == isLower ? place : place.afterAllWithPrefix
    }
  }

  enum TextBound {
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

  /// Parses two arguments, which are the lower and the upper bound.
  init(_ kind: Kind, _ lower: Int, _ upper: Int, of call: CommandCall) throws(CommandError) {
    let (low, high) = (call.arguments.slice(lower), call.arguments.slice(upper))
    switch kind {
    case .ranks: self = .ranks(try call.integer(lower), try call.integer(upper))
    case .scores: self = .scores(lower: try ScoreBound(low), upper: try ScoreBound(high))
    case .texts: self = .texts(lower: try TextBound(low), upper: try TextBound(high))
    }
  }
}

extension CommandInterpreter {
  /// Returns the range between two inclusive positions. Negative positions count from the end.
  static func positions(_ start: Int64, _ stop: Int64, count: Int) -> Range<Int> {
    let length = Int64(count)
    let first = max(start < 0 ? start + length : start, 0)
    let last = min(stop < 0 ? stop + length : stop, length - 1)
    return first <= last ? Int(first)..<Int(last) + 1 : 0..<0
  }
}

extension Keyspace {
  /// Returns the places of the members in a range, or nil if it's a range of ranks.
  private mutating func places(
    _ range: SortedRange, in set: StoredCollection
  ) throws(CommandError) -> PlaceRange? {
    switch range {
    case .ranks: return nil
    case .scores(let lower, let upper):
      return PlaceRange(lower: lower.place(isLower: true) ?? [], upper: upper.place(isLower: false))
    case .texts(let lower, let upper): return try places(from: lower, to: upper, in: set)
    }
  }

  private static var nowhere: PlaceRange { PlaceRange(lower: [0xFF, 0xFF], upper: [0xFF, 0xFF]) }

  /// Returns the places of the members between two texts. Such ranges are meant for sets in which all members
  /// have the same score. In other sets, the range starts with the first member that isn't below the lower
  /// text, and ends before the next one that is above the upper text.
  private mutating func places(
    from lower: SortedRange.TextBound, to upper: SortedRange.TextBound, in set: StoredCollection
  ) throws(CommandError) -> PlaceRange {
    guard let first = try members(ranked: 0..<1, in: set).first,
      let last = try members(ranked: set.count - 1..<set.count, in: set).first
    else { return Self.nowhere }
    if case .end = lower { return Self.nowhere }
    if case .start = upper { return Self.nowhere }
    var places = PlaceRange()
    guard first.score == last.score else {
      var start: Bytes?
      try visit(.order, of: set, valueBytes: 0) { place, _ in
        let member = place.dropFirst(8)
        if start == nil, lower.isBelow(member) { start = Bytes(place) }
        guard start != nil, !upper.isAbove(member) else { return true }
        places.upper = Bytes(place)
        return false
      }
      places.lower = start ?? [0xFF, 0xFF]
      return places
    }
    let score = ScoredMember.place(of: first.score)
    if case .text(let text, let isIncluded) = lower { places.lower = score + text + (isIncluded ? [] : [0]) }
    if case .text(let text, let isIncluded) = upper { places.upper = score + text + (isIncluded ? [0] : []) }
    return places
  }

  /// Returns the ranks of the members in a range.
  mutating func ranks(_ range: SortedRange, in set: StoredCollection) throws(CommandError) -> Range<Int> {
    if case .ranks(let start, let stop) = range {
      return CommandInterpreter.positions(start, stop, count: set.count)
    }
    guard let places = try places(range, in: set) else { return 0..<0 }
    return try ranks(of: places, in: set)
  }

  /// Returns the members in a range.
  ///
  /// - Parameters:
  ///   - isReversed: Whether the order is reversed. Ranks then count from the end.
  ///   - offset: The number of members to skip at the start. It's ignored for ranges of ranks.
  ///   - limit: The maximum number of members. It's also ignored for ranges of ranks.
  mutating func members(
    _ range: SortedRange, in set: StoredCollection, isReversed: Bool, offset: Int = 0, limit: Int = .max
  ) throws(CommandError) -> [ScoredMember] {
    if let places = try places(range, in: set) {
      if offset > Self.scannedMax, !isReversed {
        return try members(ranked: try ranks(of: places, in: set).dropFirst(offset).prefix(limit), in: set)
      }
      let found =
        isReversed
        ? try lastRecords(at: places, in: set, offset: offset, limit: limit)
        : try records(at: places, in: set, offset: offset, limit: limit)
      return found.map { ScoredMember($0) }
    }
    let ranks = try ranks(range, in: set)
    guard isReversed else { return try members(ranked: ranks, in: set) }
    return try members(ranked: set.count - ranks.upperBound..<set.count - ranks.lowerBound, in: set)
      .reversed()
  }

  /// The number of members up to which a scan is cheaper than finding their ranks.
  private static var scannedMax: Int { 1_024 }

  /// Removes the members in a range, saves the set, and returns their number. If there are too many to remove
  /// one by one, it copies the others.
  ///
  /// Counter-example to always removing them: after a pause, most entries of a rate limiter are out of date. Removing
  /// them exceeds the budget, and so does every later attempt.
  mutating func remove(_ range: SortedRange, from set: StoredCollection) throws(CommandError) -> Int {
    var found: [PlacedRecord] = []
    let places = try places(range, in: set)
    if let places { found = try records(at: places, in: set, limit: Self.scannedMax) }
    if places == nil || found.count == Self.scannedMax {
      let ranks = try ranks(range, in: set)
      // The other members may be long, so copying them is the last resort. Removing a member changes
      // two records, and the third share covers reading it.
      let fits = ranks.count < meter.unitsLeft / (3 * WorkMeter.memberUnits)
      if ranks.count == set.count || !fits && ranks.count > set.count / 2 {
        try rebuild(set, without: ranks)
        return ranks.count
      }
      found += try records(ranked: ranks.dropFirst(found.count), in: set)
    }
    guard !found.isEmpty else { return 0 }
    var set = set
    try remove(found.map { ScoredMember($0) }, from: &set)
    try save(set)
    return found.count
  }

  /// Replaces a sorted set with a copy that lacks a range of ranks.
  private mutating func rebuild(_ set: StoredCollection, without ranks: Range<Int>) throws(CommandError) {
    let kept =
      try members(ranked: 0..<ranks.lowerBound, in: set)
      + members(ranked: ranks.upperBound..<set.count, in: set)
    guard !kept.isEmpty else {
      try remove(namespace: set.namespace, key: set.key)
      return
    }
    var copy = try newCollection(.sortedSet, set.key, in: set.namespace)
    (copy.expiry, copy.isLarge) = (set.expiry, set.isLarge)
    // If a damaged snapshot has wrong counts, the two parts can overlap.
    var previous: Bytes = []
    for member in kept where compare(previous, member.place) < 0 {
      try self.set(member, formerly: nil, isLast: true, in: &copy)
      previous = member.place
    }
    try save(copy)
  }
}
