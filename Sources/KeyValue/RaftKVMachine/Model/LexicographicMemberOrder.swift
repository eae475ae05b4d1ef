import RaftCore
import RaftStore

/// The order of members by their bytes, for commands that sort them.
enum LexicographicMemberOrder {
  /// Returns the extra cost of sorting a long member, which is compared many times.
  static func units(toSort member: Bytes) -> Int { 4 * max(member.count - 64, 0) }

  /// Whether one member comes before another. A loop over single bytes would be slow for long prefixes.
  static func precedes(_ one: Bytes, _ other: Bytes) -> Bool { compare(one, other) < 0 }
}
