import RaftCore

extension Collection where Element == UInt8 {
  /// The text of a word, for comparison with the keywords of commands, which are short and ASCII. For any
  /// other word, the result is a replacement character.
  ///
  /// Counter-example to comparing the word itself: Swift first normalizes the order of combining characters,
  /// which takes quadratic time. One SET with a megabyte of them as its option would block every replica for
  /// minutes, and again after each restart.
  @inlinable package var keyword: String {
    guard count <= 64, allSatisfy({ $0 < 0x80 }) else { return "\u{FFFD}" }
    return String(decoding: self, as: UTF8.self)
  }

  /// The word in lowercase, for comparison with the names of commands and options.
  @inlinable package var lowered: String { keyword.lowercased() }
}
