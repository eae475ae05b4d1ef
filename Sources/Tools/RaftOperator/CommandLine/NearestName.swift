extension Sequence<String> {
  /// Returns the name that differs least from a mistyped one, if it is close or one begins with the other.
  ///
  /// - Parameter letters: Returns what counts of a name.
  func nearest(to typed: String, by letters: (String) -> String = { $0.lowercased() }) -> String? {
    let typed = letters(typed)
    let distances = map { name in
      let other = letters(name)
      let isPart =
        Swift.min(typed.count, other.count) >= 3 && (typed.hasPrefix(other) || other.hasPrefix(typed))
      return (
        name, Swift.min(Array(typed.prefix(64)).difference(from: Array(other)).count, isPart ? 2 : .max)
      )
    }
    return distances.min { $0.1 < $1.1 }.flatMap { $0.1 <= 2 ? $0.0 : nil }
  }
}
