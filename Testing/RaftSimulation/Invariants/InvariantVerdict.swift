/// The result of checking an invariant, with the values that a report shows if it is broken.
public struct InvariantVerdict: Sendable {
  /// The descriptions of both values; nil if the invariant holds.
  let mismatch: (expected: String, actual: String)?

  /// The verdict that the invariant holds, or doesn't concern this command.
  public static var holds: InvariantVerdict { InvariantVerdict(mismatch: nil) }

  /// Returns the verdict that the invariant holds if both values are equal.
  public static func expected<Value: Equatable>(_ expected: Value, actual: Value) -> InvariantVerdict {
    expected == actual ? .holds : .broken(expected: expected, actual: actual)
  }

  /// Returns the verdict that the invariant is broken. Use it if no single value is the right one, as in
  /// `.broken(expected: "at most 3", actual: count)`.
  public static func broken(expected: some Any, actual: some Any) -> InvariantVerdict {
    InvariantVerdict(mismatch: (excerpt(of: expected), excerpt(of: actual)))
  }
}

/// Returns the description of a value, cut to a length that a report can show.
func excerpt(of value: some Any) -> String {
  let charactersMax = 1_000
  let text = String(describing: value)
  return text.count <= charactersMax ? text : text.prefix(charactersMax) + "…"
}
