/// The client operations that wait for an answer.
struct DiagramOperations {
  /// An operation, and the height of its first attempt.
  struct Operation: Sendable {
    let client: Int
    let number: UInt64
    let begin: Double
  }

  private struct Key: Hashable {
    let client: Int
    let number: UInt64
  }

  /// All operations, in the order in which they began. Answered ones are nil.
  private var begun: [Operation?] = []
  private var places: [Key: Int] = [:]

  /// The unanswered operations, in the order in which they began.
  var open: [Operation] { begun.compactMap { $0 } }

  /// Returns the height at which an operation began; nil if it isn't under way.
  func begin(_ client: Int, _ operation: UInt64) -> Double? {
    places[Key(client: client, number: operation)].flatMap { begun[$0]?.begin }
  }

  /// Updates the operations after an event. A retried operation keeps the height of its first attempt.
  mutating func follow(_ event: RunEvent, at height: Double) {
    switch event.kind {
    case .asked(let client, let operation, _):
      let key = Key(client: client, number: operation)
      guard places[key] == nil else { return }
      places[key] = begun.count
      begun.append(Operation(client: client, number: operation, begin: height))
    case .answered(let client, let operation, _):
      guard let place = places.removeValue(forKey: Key(client: client, number: operation)) else { return }
      begun[place] = nil
    default: break
    }
  }
}
