/// A model of append-only lists, each initially empty.
package struct AppendLogModel: SequentialModel {
  /// A client's request.
  package enum Input: Hashable, Sendable {
    /// Reads a list's length and last number.
    case read(String)
    /// Appends a number to a list.
    case append(String, UInt64)
  }

  /// An answer to a client.
  package enum Output: Hashable, Sendable {
    /// The number was appended, and the list now has this length.
    case appended(length: Int)
    /// The list has this length and ends with this number, or nil if it is empty.
    case list(length: Int, last: UInt64?)
  }

  /// The part of a list's state that answers can reveal.
  package struct State: Hashable, Sendable {
    /// The number of elements.
    package var length = 0
    /// The last element; nil if the list is empty.
    package var last: UInt64?
  }

  /// Creates the model.
  package init() {}

  /// The empty list.
  package var initialState: State { State() }

  /// The name of the list.
  package func partition(of input: Input) -> String {
    switch input {
    case .read(let key), .append(let key, _): key
    }
  }

  /// The list after an operation.
  package func step(_ state: State, _ input: Input, _ output: Output?) -> State? {
    switch (input, output) {
    case (.read, nil): return state
    case (.read, .list(let length, let last)): return state == State(length: length, last: last) ? state : nil
    case (.append(_, let number), nil): return State(length: state.length + 1, last: number)
    case (.append(_, let number), .appended(let length)):
      return length == state.length + 1 ? State(length: length, last: number) : nil
    default: return nil
    }
  }

  /// The effect of an operation. Reads reveal a list, and answered appends reveal their position.
  package func effect(of input: Input, _ output: Output?) -> OperationEffect<State> {
    switch (input, output) {
    case (.read, .list(let length, let last)): return .observes(State(length: length, last: last))
    case (.read, _): return .observes(nil)
    case (.append(_, let number), .appended(let length)):
      var effect = OperationEffect<State>.leads(
        from: length == 1 ? State() : nil, to: State(length: length, last: number))
      effect.progressBefore = UInt64(exactly: length - 1)
      return effect
    case (.append, _): return .unclear
    }
  }

  /// The length of the list.
  package func progress(of state: State) -> UInt64? { UInt64(state.length) }

  /// Merges appends that no answer can tell apart. If an append's outcome is unknown and no answer shows its
  /// number, it's interchangeable with any other such append. If a number was appended once and seen in one
  /// place, the append can only have happened there.
  package func simplify(_ operations: inout [ConsideredOperation<Input, Output>]) {
    /// The place where each number was seen; 0 if there are several.
    var places: [UInt64: Int] = [:]
    var appends: [UInt64: Int] = [:]
    for operation in operations {
      if case .list(let length, .some(let last)) = operation.output {
        places[last] = places[last, default: length] == length ? length : 0
      }
      if case .append(_, let number) = operation.input { appends[number, default: 0] += 1 }
    }
    var representative: UInt64?
    for position in operations.indices where operations[position].isUnknown {
      guard case .append(let key, let number) = operations[position].input else { continue }
      if let length = places[number] {
        guard length > 0, appends[number] == 1 else { continue }
        operations[position].output = .appended(length: length)
      } else {
        representative = representative ?? number
        operations[position].input = .append(key, representative ?? number)
      }
    }
  }

  /// Returns a description such as "append 12 -> length 3".
  package func describe(_ input: Input, _ output: Output?) -> String {
    let asked =
      switch input {
      case .read: "read"
      case .append(_, let number): "append \(number)"
      }
    switch output {
    case nil: return asked
    case .appended(let length): return "\(asked) -> length \(length)"
    case .list(let length, let last):
      return "\(asked) -> \(describe(state: State(length: length, last: last)))"
    }
  }

  /// Returns a description such as "length 3, last 12".
  package func describe(state: State) -> String {
    "length \(state.length)" + (state.last.map { ", last \($0)" } ?? "")
  }
}
