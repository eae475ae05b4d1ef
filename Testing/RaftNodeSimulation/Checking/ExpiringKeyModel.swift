import RaftSimulation

/// A key with a number for a value, which may vanish by itself from some time on.
struct ExpiringKeyModel: SequentialModel {
  struct State: Hashable {
    /// The number of the write, or the count; 0 if the key is absent.
    var value = 0
    /// The earliest time at which the value may expire or be evicted.
    var vanishesFrom = UInt64.max
  }

  enum Action: Hashable {
    case put(State)
    /// Returns the value.
    case get
    /// Returns whether there was a value, as 0 or 1, or -1 if the protocol doesn't tell.
    case delete
    /// Returns the new count.
    case increment
    /// Replaces one value, and fails for any other.
    case swap(from: Int, to: Int)
  }

  struct Input: Hashable {
    let key: String
    let action: Action
    /// The time of the reply.
    var end = UInt64.max
  }

  var initialState: State { State() }

  func partition(of input: Input) -> String { input.key }

  func step(_ state: State, _ input: Input, _ output: Int?) -> State? {
    let mayBeAbsent = state.value == 0 || state.vanishesFrom <= input.end
    switch input.action {
    case .put(let new): return new
    case .get where output == 0, .delete where output == 0: return mayBeAbsent ? State() : nil
    case .get: return output == nil || output == state.value ? state : nil
    case .delete: return output == 1 && state.value == 0 ? nil : State()
    case .increment: return output == nil || output == state.value + 1 ? State(value: state.value + 1) : nil
    case .swap(let old, let new): return state.value == old ? State(value: new) : nil
    }
  }

  func effect(of input: Input, _ output: Int?) -> OperationEffect<State> {
    switch input.action {
    case .put(let new): .overwrites(with: new)
    case .delete where output == nil || output == -1: .overwrites(with: State())
    case .get where output == 0, .delete: .leads(from: nil, to: State())
    case .get: .observes(nil)
    case .increment: output.map { .leads(from: State(value: $0 - 1), to: State(value: $0)) } ?? .unclear
    case .swap(_, let new): .leads(from: nil, to: State(value: new))
    }
  }
}
