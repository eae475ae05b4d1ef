/// Decides whether a history is linearizable (Herlihy and Wing 1990). In a linearizable history, a single
/// order of all operations explains the clients' answers. Each operation takes effect at one instant between
/// its invocation and its answer.
///
/// A history is linearizable if the history of each key is, so the checker searches each key separately. The
/// problem takes exponential time in the worst case. `LinearizabilitySearch` describes how the search avoids
/// that where possible. Equal histories get equal verdicts.
///
/// ```swift
/// let checker = LinearizabilityChecker(MyModel())
/// guard case .linearizable = checker.check(history) else { ... }
/// ```
package struct LinearizabilityChecker<Model: SequentialModel>: Sendable {
  /// An operation of the history.
  package typealias Operation = ClientOperation<Model.Input, Model.Output>

  /// The model that defines what the operations mean.
  package var model: Model
  /// The maximum number of configurations to visit for each key, at least 1. A configuration takes a few
  /// hundred bytes. Default 500,000.
  package var statesMax: Int

  /// Creates a checker for a model.
  package init(_ model: Model, statesMax: Int = 500_000) {
    self.model = model
    self.statesMax = statesMax
  }

  /// Checks a history. Its operations may be in any order.
  ///
  /// - Returns: The violation with the earliest answer, if there are several. The result is `undecided` only
  ///   if no key has a violation.
  package func check(_ history: [Operation]) -> LinearizabilityVerdict {
    var earliest: KeyHistory<Model>.Contradiction?
    var undecided: [String] = []
    for (key, positions) in partitions(history) {
      let operations = KeyHistory(model, history, positions, statesMax: statesMax)
      switch operations.judge() {
      case .linearizable: break
      case .undecided: undecided.append("\(key)")
      case .contradiction(let found):
        guard let first = earliest else {
          earliest = found
          continue
        }
        if (found.time, found.explanation.operation) < (first.time, first.explanation.operation) {
          earliest = found
        }
      }
    }
    if let earliest { return .violation(earliest.explanation) }
    guard undecided.isEmpty else {
      return .undecided(
        "more than \(statesMax) configurations are possible for \(undecided.joined(separator: ", "))")
    }
    return .linearizable
  }

  /// The positions of each key's operations, ordered by key.
  private func partitions(_ history: [Operation]) -> [(key: Model.Key, positions: [Int])] {
    var partitionOf: [Model.Key: Int] = [:]
    var partitions: [(key: Model.Key, positions: [Int])] = []
    for (position, operation) in history.enumerated() {
      let key = model.partition(of: operation.input)
      if let partition = partitionOf[key] {
        partitions[partition].positions.append(position)
      } else {
        partitionOf[key] = partitions.count
        partitions.append((key, [position]))
      }
    }
    return partitions.sorted { $0.key < $1.key }
  }
}
