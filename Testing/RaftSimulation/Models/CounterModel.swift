/// A model of counters that only grow, each initially 0.
package struct CounterModel: SequentialModel {
  /// A client's request. The answer is always the counter's value after the operation.
  package enum Input: Hashable, Sendable {
    /// Reads a counter.
    case read(String)
    /// Adds 0 or more to a counter.
    case add(String, UInt64)
  }

  /// Creates the model.
  package init() {}

  /// Zero.
  package var initialState: UInt64 { 0 }

  /// The name of the counter.
  package func partition(of input: Input) -> String {
    switch input {
    case .read(let key), .add(let key, _): key
    }
  }

  /// The value after an operation, which must match the answer. A full counter keeps its value.
  package func step(_ state: UInt64, _ input: Input, _ output: UInt64?) -> UInt64? {
    let next =
      switch input {
      case .read: state
      case .add(_, let amount): state.addingReportingOverflow(amount).overflow ? state : state + amount
      }
    return output == nil || output == next ? next : nil
  }

  /// The effect of an operation. The answer reveals the counter's previous value.
  package func effect(of input: Input, _ output: UInt64?) -> OperationEffect<UInt64> {
    switch (input, output) {
    case (.read, _): .observes(output)
    case (.add(_, 0), nil): .observes(nil)
    case (.add, nil): .unclear
    case (.add(_, let amount), .some(let value)):
      // Near the maximum, a full counter would give the same answer.
      value < amount || value.addingReportingOverflow(amount).overflow
        ? .unclear : .leads(from: value - amount, to: value)
    }
  }

  /// The value itself.
  package func progress(of state: UInt64) -> UInt64? { state }

  /// Returns a description such as "add 2 -> 7".
  package func describe(_ input: Input, _ output: UInt64?) -> String {
    let asked =
      switch input {
      case .read: "read"
      case .add(_, let amount): "add \(amount)"
      }
    return output.map { "\(asked) -> \($0)" } ?? asked
  }
}
