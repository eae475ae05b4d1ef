/// Looks for an order of the operations of one key that explains what the clients saw.
///
/// The search is that of Wing and Gong (1993) with Lowe's two improvements ("Testing for linearizability",
/// 2017). It never visits a configuration twice. An operation takes effect *just in time*, immediately before
/// the answer of an operation that can't wait any longer for its own effect.
///
/// A configuration consists of an event, the state before it, the calls under way that have already taken
/// effect, and the number of operations used from each group of unknown outcome. Seven rules keep the number
/// of configurations small:
///
/// 1. If two configurations differ only in operations of unknown outcome, the one that has used fewer can do
///    everything the other can. Operations that will always suffice aren't counted at all.
/// 2. An operation of unknown outcome takes effect only if an operation under way that depends on the state
///    is possible afterwards.
/// 3. An operation that changes nothing takes effect as soon as it's possible.
/// 4. Of several equal operations under way, the one answered first takes effect first.
/// 5. The search doesn't leave a state while an answer demands it and nothing else can provide it.
/// 6. If states make progress, the search doesn't skip a state that an answer demands.
/// 7. If nothing demands the result of an overwriting operation any more, the operation takes effect
///    immediately before another overwriting one, which hides it.
struct LinearizabilitySearch {
  enum Outcome {
    /// The calls in the order. An operation of unknown outcome is represented by -1 minus its group's number.
    case linearized([Int])
    /// No order exists for all calls, but one does for the calls below this one.
    case stuck(Int)
    /// The search exceeded the maximum number of configurations.
    case exhausted
  }

  struct Node {
    var event: Int
    var state: Int
    /// The slots of the calls under way that have taken effect.
    var done = SlotSet()
    /// The number of operations used from each group of unknown outcome, as far as it matters.
    var spent: [UInt32]
    /// The configuration that this one comes from, and the operations that took effect in between; -1 for the
    /// first configuration.
    var parent = -1
    var taken: [Int] = []
  }

  /// The configurations before one event, and those that have passed it but haven't been followed yet.
  struct Frame {
    var queue: [Int]
    var queueNext = 0
    var isAnswerTried = false
    var children: [Int] = []
    var childrenNext = 0
  }

  private struct Situation: Hashable {
    var event: Int
    var state: Int
    var done: SlotSet
  }

  private struct Visit {
    var spent: [UInt32]
    /// The previous visit in the same situation, or -1.
    var previous: Int
  }

  let problem: LinearizabilityProblem
  /// Returns the state after an operation of a kind, or -1 if the operation is impossible.
  let step: (_ state: Int, _ kind: Int) -> Int
  /// Returns the progress of a state, if the model defines one.
  let progress: (_ state: Int) -> UInt64?
  let statesMax: Int

  private var nodes: [Node] = []
  private var frames: [Frame] = []
  private var visits: [Visit] = []
  private var lastVisit: [Situation: Int] = [:]
  private var steps: [Transition: Int] = [:]
  private var furthest = 0
  private var success: Int?

  private struct Transition: Hashable {
    var state: Int
    var kind: Int
  }

  init(
    _ problem: LinearizabilityProblem, statesMax: Int, step: @escaping (Int, Int) -> Int,
    progress: @escaping (Int) -> UInt64?
  ) {
    self.problem = problem
    self.statesMax = statesMax
    self.step = step
    self.progress = progress
  }

  /// Searches from an initial state.
  mutating func run(from initialState: Int) -> Outcome {
    let spent = [UInt32](repeating: 0, count: problem.maybes.count)
    if let first = admit(Node(event: 0, state: initialState, spent: spent)) {
      frames.append(Frame(queue: [first]))
    }
    while success == nil, let depth = frames.indices.last {
      guard visits.count <= statesMax else { return .exhausted }
      if frames[depth].childrenNext < frames[depth].children.count {
        let child = frames[depth].children[frames[depth].childrenNext]
        frames[depth].childrenNext += 1
        frames.append(Frame(queue: [child]))
      } else if frames[depth].queueNext < frames[depth].queue.count {
        let node = frames[depth].queue[frames[depth].queueNext]
        if frames[depth].isAnswerTried {
          frames[depth].queueNext += 1
          frames[depth].isAnswerTried = false
          takeOthers(nodes[node], node)
        } else {
          frames[depth].isAnswerTried = true
          take(call: nodes[node].event, in: nodes[node], node)
        }
      } else {
        frames.removeLast()
      }
    }
    guard let success else { return .stuck(furthest) }
    return .linearized(order(to: success))
  }

  /// Returns the state after an operation. Asks the model only once for each transition.
  mutating func next(_ state: Int, _ kind: Int) -> Int {
    let transition = Transition(state: state, kind: kind)
    if let known = steps[transition] { return known }
    let next = step(state, kind)
    steps[transition] = next
    return next
  }

  private func order(to last: Int) -> [Int] {
    var parts: [[Int]] = []
    var node = last
    while node >= 0 {
      parts.append(nodes[node].taken)
      node = nodes[node].parent
    }
    return parts.reversed().flatMap { $0 }
  }

  // MARK: - Configurations

  /// Adds a configuration to those still to be visited.
  mutating func add(_ node: Node) {
    let event = node.event
    guard let added = admit(node), let depth = frames.indices.last else { return }
    if nodes[added].event == event {
      frames[depth].queue.append(added)
    } else {
      frames[depth].children.append(added)
    }
  }

  /// Applies everything that costs nothing, which means observations and the answers to operations that have
  /// taken effect.
  ///
  /// - Returns: The number of the configuration. If the search has visited a configuration that can do
  ///   everything this one can, nil.
  private mutating func admit(_ new: Node) -> Int? {
    var node = new
    while node.event < problem.calls.count {
      for call in problem.calls(at: node.event) {
        let (kind, slot) = (problem.calls[call].kind, problem.calls[call].slot)
        guard problem.kinds[kind].isObservation, !node.done.contains(slot), next(node.state, kind) >= 0 else {
          continue
        }
        node.done.insert(slot)
        node.taken.append(call)
      }
      let slot = problem.calls[node.event].slot
      guard node.done.contains(slot) else { break }
      node.done.remove(slot)
      node.event += 1
    }
    furthest = max(furthest, node.event)
    if node.event == problem.calls.count {
      success = nodes.count
    } else {
      forgetSpent(&node)
      guard visit(node) else { return nil }
    }
    nodes.append(node)
    return nodes.count - 1
  }

  private mutating func visit(_ node: Node) -> Bool {
    let situation = Situation(event: node.event, state: node.state, done: node.done)
    let last = lastVisit[situation] ?? -1
    var visit = last
    while visit >= 0 {
      if zip(visits[visit].spent, node.spent).allSatisfy({ $0 <= $1 }) { return false }
      visit = visits[visit].previous
    }
    lastVisit[situation] = visits.count
    visits.append(Visit(spent: node.spent, previous: last))
    return true
  }

  /// Resets the count of each group that has enough operations left for everything that may still come. Each
  /// use is followed at once by an operation that depends on the state it leaves (rule 2).
  private func forgetSpent(_ node: inout Node) {
    guard !problem.hasUnclearMaybe else { return }
    let unclear = problem.lastUnclearCall < node.event ? 0 : problem.lastUnclearCall - node.event + 1
    for group in node.spent.indices where node.spent[group] > 0 {
      let maybe = problem.maybes[group]
      guard let needs = problem.needs(of: problem.kinds[maybe.kind].after) else { continue }
      let demands = needs.demands.count - needs.demands.lowerBound(of: node.event)
      let available = maybe.firstEvents.lowerBound(of: node.event + 1)
      if available - Int(node.spent[group]) >= demands + unclear + needs.maybeDemandCount {
        node.spent[group] = 0
      }
    }
  }
}
