/// A model of a map from names to numbers. Any key may be absent.
package struct KeyValueModel: SequentialModel {
  /// A client's request.
  package enum Input: Hashable, Sendable {
    /// Reads a key.
    case read(String)
    /// Writes a key, or removes it if the value is nil.
    case write(String, Int?)
    /// Writes a key if it has the expected value.
    case compareAndSet(String, expected: Int?, new: Int?)

    var key: String {
      switch self {
      case .read(let key), .write(let key, _), .compareAndSet(let key, _, _): key
      }
    }
  }

  /// An answer to a client.
  package enum Output: Hashable, Sendable {
    /// The write succeeded.
    case written
    /// The value found by a read, or by a comparison that failed and therefore set nothing.
    case value(Int?)
    /// Whether a comparison found the expected value and set the new one.
    case compared(Bool)
  }

  /// Creates the model. All keys are initially absent.
  package init() {}

  /// The absent value.
  package var initialState: Int? { nil }

  package func partition(of input: Input) -> String { input.key }

  /// The value after an operation. The outer optional is nil if the answer is impossible.
  package func step(_ state: Int?, _ input: Input, _ output: Output?) -> Int?? {
    switch (input, output) {
    case (.read, nil): .some(state)
    case (.read, .value(let value)): value == state ? .some(state) : nil
    case (.write(_, let value), nil), (.write(_, let value), .written): .some(value)
    case (.compareAndSet(_, let expected, let new), nil): .some(state == expected ? new : state)
    case (.compareAndSet(_, let expected, let new), .compared(true)): state == expected ? .some(new) : nil
    case (.compareAndSet(_, let expected, _), .compared(false)): state == expected ? nil : .some(state)
    case (.compareAndSet(_, let expected, _), .value(let value)):
      value == state && value != expected ? .some(state) : nil
    default: nil
    }
  }

  /// The effect of an operation. A read reveals a value, a write leaves one, and a successful comparison does
  /// both.
  package func effect(of input: Input, _ output: Output?) -> OperationEffect<Int?> {
    switch (input, output) {
    case (.read, nil), (.compareAndSet, .compared(false)): .observes(nil)
    case (.read, .value(let value)), (.compareAndSet, .value(let value)): .observes(.some(value))
    case (.write(_, let value), nil), (.write(_, let value), .written): .overwrites(with: value)
    case (.compareAndSet(_, let expected, let new), nil),
      (.compareAndSet(_, let expected, let new), .compared(true)):
      .leads(from: .some(expected), to: .some(new))
    default: .unclear
    }
  }

  /// Merges writes whose values no answer or comparison mentions, because they're interchangeable.
  package func simplify(_ operations: inout [ConsideredOperation<Input, Output>]) {
    var mentioned: Set<Int?> = [nil]
    for operation in operations {
      if case .value(let value) = operation.output { mentioned.insert(value) }
      if case .compareAndSet(_, let expected, _) = operation.input { mentioned.insert(expected) }
    }
    var representative: Int?
    func replacement(_ value: Int?) -> Int? {
      guard let value, !mentioned.contains(value) else { return value }
      representative = representative ?? value
      return representative
    }
    for position in operations.indices {
      switch operations[position].input {
      case .read: break
      case .write(let key, let value): operations[position].input = .write(key, replacement(value))
      case .compareAndSet(let key, let expected, let new):
        operations[position].input = .compareAndSet(key, expected: expected, new: replacement(new))
      }
    }
  }

  /// Returns a description such as "write 4" or "read -> nothing".
  package func describe(_ input: Input, _ output: Output?) -> String {
    let asked =
      switch input {
      case .read: "read"
      case .write(_, nil): "remove"
      case .write(_, let value): "write \(describe(state: value))"
      case .compareAndSet(_, let expected, let new):
        "compare with \(describe(state: expected)) and set \(describe(state: new))"
      }
    switch output {
    case nil, .written: return asked
    case .value(let value): return "\(asked) -> \(describe(state: value))"
    case .compared(let isSet): return "\(asked) -> \(isSet ? "set" : "another value")"
    }
  }

  /// Returns the value, or "nothing".
  package func describe(state: Int?) -> String { state.map { "\($0)" } ?? "nothing" }
}
