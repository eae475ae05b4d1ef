/// The result of checking whether one order of all operations explains what the clients saw and respects real
/// time.
package enum LinearizabilityVerdict: Hashable, Sendable {
  /// Such an order exists.
  case linearizable
  /// No such order exists.
  case violation(Explanation)
  /// The search gave up, for the given reason. The history may or may not be linearizable.
  case undecided(String)

  /// The shortest part of a history, from its start to one answer, that no order explains.
  package struct Explanation: Hashable, Sendable, CustomStringConvertible {
    /// The key whose operations contradict each other.
    package var key: String
    /// The position in the history of the operation with the unexplained answer. Without this answer, an
    /// order explains everything up to that instant.
    package var operation: Int
    /// The positions of the operations in an order that explains everything answered earlier. It's empty if
    /// the search for that order gave up, or if nothing was answered earlier.
    package var linearized: [Int]
    /// The positions of the key's other operations that were under way at that instant.
    package var underWay: [Int]
    /// A human-readable form of the explanation, with one fact per line.
    package var lines: [String]

    /// All lines, joined.
    package var description: String { lines.joined(separator: "\n") }
  }
}

extension LinearizabilityVerdict: CustomStringConvertible {
  /// A human-readable verdict. Violations take several lines.
  package var description: String {
    switch self {
    case .linearizable: "linearizable"
    case .violation(let explanation): explanation.description
    case .undecided(let reason): "undecided: \(reason)"
    }
  }
}
