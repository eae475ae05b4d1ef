/// An operation as its client saw it.
package struct ClientOperation<Input: Hashable & Sendable, Output: Hashable & Sendable>: Hashable, Sendable {
  /// The outcome of an operation, as far as the client knows.
  package enum Ending: Hashable, Sendable {
    /// The operation was answered, so it took effect between its invocation and this instant.
    case completed(Output, at: UInt64)
    /// The operation may have taken effect since its invocation, may still do so, or may never do so.
    case unknown
    /// The system guaranteed that the operation never takes effect.
    case notExecuted
  }

  /// The client that sent the operation. It only appears in reports. Operations of one client may overlap.
  package var client: Int
  /// An instant before the operation was sent, on a monotonic clock shared by all operations.
  package var invocation: UInt64
  /// The request.
  package var input: Input
  /// The outcome.
  package var ending: Ending

  /// Creates an operation. An answer timed before the invocation counts as arriving at the invocation.
  package init(client: Int, invocation: UInt64, input: Input, ending: Ending) {
    self.client = client
    self.invocation = invocation
    self.input = input
    self.ending = ending
  }
}

/// The properties of an operation that don't depend on the state in which it runs. The search uses them to
/// rule out orders early. A model that provides none gets the same verdicts, only more slowly.
package struct OperationEffect<State: Hashable & Sendable>: Hashable, Sendable {
  /// The only state in which the operation is possible. If the output is unknown, the only state that the
  /// operation changes. Nil if there may be several.
  package var before: State?
  /// The only state that the operation leaves behind if it changes anything. Nil if there may be several.
  package var after: State?
  /// Whether the operation is possible in every state and always leaves ``after`` behind.
  package var isBlind: Bool
  /// Whether the operation never changes a state in which it is possible.
  package var isObservation: Bool
  /// The progress of all states in which the operation is possible; see ``SequentialModel/progress(of:)``.
  /// It's optional if ``before`` is set. Nil if the states differ in progress, or if the model has none.
  package var progressBefore: UInt64?

  private init(before: State?, after: State?, isBlind: Bool, isObservation: Bool) {
    self.before = before
    self.after = after
    self.isBlind = isBlind
    self.isObservation = isObservation
  }

  /// An effect about which nothing is known.
  package static var unclear: Self { Self(before: nil, after: nil, isBlind: false, isObservation: false) }

  /// Returns the effect of an operation that changes nothing and is possible only in `state`. If `state` is
  /// nil, it's possible in several states.
  package static func observes(_ state: State?) -> Self {
    Self(before: state, after: nil, isBlind: false, isObservation: true)
  }

  /// Returns the effect of an operation that always leaves `state` behind.
  package static func overwrites(with state: State) -> Self {
    Self(before: nil, after: state, isBlind: true, isObservation: false)
  }

  /// Returns the effect of an operation that leads from one state to another. Nil stands for several states.
  package static func leads(from before: State?, to after: State?) -> Self {
    Self(before: before, after: after, isBlind: false, isObservation: false)
  }
}

/// An operation as the search sees it.
package struct ConsideredOperation<Input: Hashable & Sendable, Output: Hashable & Sendable>: Hashable,
  Sendable
{
  /// The request.
  package var input: Input
  /// The answer; nil if unknown.
  package var output: Output?
  /// Whether the operation may never have taken effect.
  package let isUnknown: Bool
}

/// A deterministic machine that defines what operations mean when they run one after another.
package protocol SequentialModel: Sendable {
  /// The state of one key.
  associatedtype State: Hashable & Sendable
  /// A client's request.
  associatedtype Input: Hashable & Sendable
  /// An answer to a client.
  associatedtype Output: Hashable & Sendable
  /// A key that divides the inputs into independent sets.
  associatedtype Key: Hashable & Comparable & Sendable

  /// The state of each key before any operation.
  var initialState: State { get }

  /// Returns the key that an input belongs to. Each key has its own state and is checked separately.
  func partition(of input: Input) -> Key

  /// Returns the state after an operation.
  ///
  /// - Parameters:
  ///   - state: The state before the operation.
  ///   - input: The request.
  ///   - output: The answer. If it's nil, the answer is unknown and any answer is acceptable.
  /// - Returns: The new state, or nil if the operation cannot give this answer in this state.
  func step(_ state: State, _ input: Input, _ output: Output?) -> State?

  /// Returns the effect of an operation, whatever the state. The result may be incomplete but never wrong.
  func effect(of input: Input, _ output: Output?) -> OperationEffect<State>

  /// Returns a number that grows with every change of the state, such as the length of an append-only list.
  /// If the model has no such number, the result is nil for all states.
  func progress(of state: State) -> UInt64?

  /// Rewrites the operations of one key so that they are faster to check, without changing the verdict. For
  /// example, it can give the same input to all operations that no answer tells apart. Operations keep their
  /// positions.
  func simplify(_ operations: inout [ConsideredOperation<Input, Output>])

  /// Returns a short, human-readable description of an operation.
  func describe(_ input: Input, _ output: Output?) -> String

  /// Returns a short, human-readable description of a state.
  func describe(state: State) -> String
}

extension SequentialModel {
  /// An effect about which nothing is known.
  package func effect(of input: Input, _ output: Output?) -> OperationEffect<State> { .unclear }

  /// Nil, because the model has no measure of progress.
  package func progress(of state: State) -> UInt64? { nil }

  /// Leaves the operations unchanged.
  package func simplify(_ operations: inout [ConsideredOperation<Input, Output>]) {}

  /// Returns Swift's description of the values.
  package func describe(_ input: Input, _ output: Output?) -> String {
    output.map { "\(input) -> \($0)" } ?? "\(input)"
  }

  /// Returns Swift's description of the value.
  package func describe(state: State) -> String { "\(state)" }
}
