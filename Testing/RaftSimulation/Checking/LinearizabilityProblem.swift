import RaftCore

/// The history of one key, in the numeric form that the search uses.
///
/// Time is counted in *events*. The calls are the answered operations, in order of their answers, and event
/// `e` is the answer to call `e`. States are numbered too, and so are *kinds*, which are pairs of input and
/// output.
struct LinearizabilityProblem {
  /// The effect of the operations of one kind; see ``OperationEffect``.
  struct Kind {
    /// The number of a state, or -1 for nil.
    var before: Int
    /// The number of a state, or -1 for nil.
    var after: Int
    var isBlind: Bool
    var isObservation: Bool
    /// The progress of the states in which the operations are possible, if known.
    var progress: UInt64?
    /// Whether the operation may depend on more of the state than the model describes.
    var isUnclear: Bool { before < 0 && !isBlind }
  }

  /// An answered operation.
  struct Call {
    var kind: Int
    /// The first event before which it may take effect.
    var firstEvent: Int
    /// Its position in the history.
    var position: Int
    /// Its number among the calls under way. Calls that overlap have different slots, and slots are reused.
    var slot = 0
  }

  /// The operations of one kind with an unknown outcome. None of them ever ends, so it doesn't matter which
  /// one takes effect. If any of them can, the one invoked first can.
  struct IndeterminateOperations {
    var kind: Int
    /// The first event of each operation, ascending.
    var firstEvents: [Int] = []
    /// The operations' positions in the history, in the same order.
    var positions: [Int] = []
  }

  var kinds: [Kind] = []
  var calls: [Call] = []
  var maybes: [IndeterminateOperations] = []
  /// The calls under way at each event, in order of their answers.
  private var underWay: [Int] = []
  private var underWayStart: [Int] = [0]

  /// The operations that demand or supply each state, for every state that some kind names.
  private(set) var needs: [StateNeeds] = []
  /// The last call whose demands are unclear, or -1.
  private(set) var lastUnclearCall = -1
  /// The groups of ``maybes`` that may depend on the state.
  private(set) var dependentMaybes: [Int] = []
  private(set) var hasUnclearMaybe = false
  /// Whether some operation may leave a state that cannot be predicted.
  private(set) var hasUnpredictable = false

  /// For each event, the least progress demanded by a call that is invoked later; nil if there is none.
  private(set) var progressLater: [UInt64?] = []

  /// The operations that demand a state, and those that supply it by leaving it behind.
  struct StateNeeds {
    /// The calls that are possible only in this state, ascending.
    var demands: [Int] = []
    /// The calls that leave this state behind, ascending.
    var supplies: [Int] = []
    /// For each element of `supplies`, the earliest first event among it and all later elements.
    var suppliesFirst: [Int] = []
    /// The groups of unknown outcome that leave this state behind.
    var maybeSupplies: [Int] = []
    /// The number of operations of unknown outcome that change only this state.
    var maybeDemandCount = 0
  }

  /// - Parameters:
  ///   - kinds: The effects. They refer only to states below `stateCount`.
  ///   - calls: The calls, in order of their answers.
  init(kinds: [Kind], calls: [Call], maybes: [IndeterminateOperations], stateCount: Int) {
    self.kinds = kinds
    self.calls = calls
    self.maybes = maybes
    assignSlots()
    indexNeeds(stateCount: stateCount)
    indexProgress()
  }

  /// Returns the calls under way at an event. The first one ends with the event.
  func calls(at event: Int) -> ArraySlice<Int> { underWay[underWayStart[event]..<underWayStart[event + 1]] }

  /// Returns the needs of a state; nil if no kind names the state.
  func needs(of state: Int) -> StateNeeds? { state >= 0 && state < needs.count ? needs[state] : nil }

  private mutating func assignSlots() {
    let byStart = calls.indices.sorted { (calls[$0].firstEvent, $0) < (calls[$1].firstEvent, $1) }
    var next = 0
    var current: [Int] = []
    var isFree: [Bool] = []
    for event in calls.indices {
      while next < byStart.count, calls[byStart[next]].firstEvent <= event {
        let call = byStart[next]
        let slot = isFree.firstIndex(of: true) ?? isFree.count
        if slot == isFree.count { isFree.append(false) } else { isFree[slot] = false }
        calls[call].slot = slot
        current.insert(call, at: current.firstIndex { $0 > call } ?? current.count)
        next += 1
      }
      underWay += current
      underWayStart.append(underWay.count)
      current.removeFirst()
      isFree[calls[event].slot] = true
    }
  }

  private mutating func indexProgress() {
    var least: [UInt64?] = Array(repeating: nil, count: calls.count + 1)
    for call in calls {
      guard let progress = kinds[call.kind].progress else { continue }
      least[call.firstEvent] = min(least[call.firstEvent] ?? .max, progress)
    }
    for event in calls.indices.reversed() {
      guard let later = least[event + 1] else { continue }
      least[event] = min(least[event] ?? .max, later)
    }
    progressLater = Array(least.dropFirst())
  }

  private mutating func indexNeeds(stateCount: Int) {
    needs = Array(repeating: StateNeeds(), count: stateCount)
    for (position, call) in calls.enumerated() {
      let kind = kinds[call.kind]
      if kind.isUnclear { lastUnclearCall = position }
      if kind.before >= 0 { needs[kind.before].demands.append(position) }
      guard !kind.isObservation else { continue }
      if kind.after >= 0 { needs[kind.after].supplies.append(position) } else { hasUnpredictable = true }
    }
    for (group, maybe) in maybes.enumerated() {
      let kind = kinds[maybe.kind]
      if !kind.isBlind { dependentMaybes.append(group) }
      if kind.isUnclear { hasUnclearMaybe = true }
      if kind.before >= 0 { needs[kind.before].maybeDemandCount += maybe.positions.count }
      if kind.after >= 0 { needs[kind.after].maybeSupplies.append(group) } else { hasUnpredictable = true }
    }
    for state in needs.indices {
      var first = Int.max
      let firsts = needs[state].supplies.reversed().map { call in
        first = min(first, calls[call].firstEvent)
        return first
      }
      needs[state].suppliesFirst = firsts.reversed()
    }
  }
}

extension [Int] {
  /// Returns the position of the first element that is at least `value`, in an ascending array.
  func lowerBound(of value: Int) -> Int {
    indices.partitionPoint { self[$0] >= value }
  }
}
