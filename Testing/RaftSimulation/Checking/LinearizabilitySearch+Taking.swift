extension LinearizabilitySearch {
  /// Applies a call.
  mutating func take(call: Int, in node: Node, _ parent: Int) {
    let kind = problem.calls[call].kind
    let state = next(node.state, kind)
    guard state >= 0 else { return }
    var following = node
    following.state = state
    following.done.insert(problem.calls[call].slot)
    following.taken = [call]
    following.parent = parent
    guard !mustStay(in: node.state, following) else { return }
    addHiding(following, isBlind: problem.kinds[kind].isBlind)
  }

  /// Applies every other operation that may take effect before the next answer, one at a time.
  mutating func takeOthers(_ node: Node, _ parent: Int) {
    var kindsTaken = [problem.calls[node.event].kind]
    var demanded: [Int] = []
    var isUnclear = !problem.dependentMaybes.isEmpty
    for call in problem.calls(at: node.event) where !node.done.contains(problem.calls[call].slot) {
      let kind = problem.calls[call].kind
      if problem.kinds[kind].before >= 0 { demanded.append(problem.kinds[kind].before) }
      isUnclear = isUnclear || problem.kinds[kind].isUnclear
      guard call != node.event, !problem.kinds[kind].isObservation, !kindsTaken.contains(kind) else {
        continue
      }
      kindsTaken.append(kind)
      take(call: call, in: node, parent)
    }
    var groups: [(left: Int, group: Int)] = []
    for group in problem.maybes.indices {
      let after = problem.kinds[problem.maybes[group].kind].after
      guard isUnclear || after < 0 || demanded.contains(after), isAvailable(group, in: node) else { continue }
      let available = problem.maybes[group].firstEvents.lowerBound(of: node.event + 1)
      groups.append((available - Int(node.spent[group]), group))
    }
    // Prefer the most plentiful group, because its operations are missed least.
    groups.sort { ($1.left, $0.group) < ($0.left, $1.group) }
    for (_, group) in groups { take(group: group, in: node, parent) }
  }

  private func isAvailable(_ group: Int, in node: Node) -> Bool {
    let spent = Int(node.spent[group])
    let firstEvents = problem.maybes[group].firstEvents
    return spent < firstEvents.count && firstEvents[spent] <= node.event
  }

  private mutating func take(group: Int, in node: Node, _ parent: Int) {
    let kind = problem.maybes[group].kind
    let state = next(node.state, kind)
    guard state >= 0, state != node.state else { return }
    var following = node
    following.state = state
    following.spent[group] += 1
    following.taken = [-1 - group]
    following.parent = parent
    guard isOfUse(following), !mustStay(in: node.state, following) else { return }
    addHiding(following, isBlind: problem.kinds[kind].isBlind)
  }

  /// Whether some operation under way is possible in the state and depends on it.
  private mutating func isOfUse(_ node: Node) -> Bool {
    for call in problem.calls(at: node.event) where !node.done.contains(problem.calls[call].slot) {
      let kind = problem.calls[call].kind
      if !problem.kinds[kind].isBlind, next(node.state, kind) >= 0 { return true }
    }
    for group in problem.dependentMaybes where isAvailable(group, in: node) {
      let after = next(node.state, problem.maybes[group].kind)
      if after >= 0, after != node.state { return true }
    }
    return false
  }

  // MARK: - Demanded states

  /// Whether the search must not leave `state`. That's the case if an answer demands the state and nothing
  /// can restore it in time, or if the search would skip a state that an answer demands.
  private func mustStay(in state: Int, _ node: Node) -> Bool {
    guard state != node.state else { return false }
    if let progress = progress(node.state), isPassedBy(node, progress) { return true }
    guard let needs = problem.needs(of: state),
      let call = firstDemand(needs, node)
    else { return false }
    return !problem.hasUnpredictable && !hasSupply(needs, for: call, node)
  }

  private func isPassedBy(_ node: Node, _ progress: UInt64) -> Bool {
    if let later = problem.progressLater[node.event], later < progress { return true }
    return problem.calls(at: node.event).contains { call in
      let kind = problem.kinds[problem.calls[call].kind]
      guard let demanded = kind.progress, !node.done.contains(problem.calls[call].slot) else { return false }
      return demanded < progress || demanded == progress && kind.before >= 0 && kind.before != node.state
    }
  }

  /// Returns the first call to be answered that is possible only in this state and hasn't taken effect.
  private func firstDemand(_ needs: LinearizabilityProblem.StateNeeds, _ node: Node) -> Int? {
    var position = needs.demands.lowerBound(of: node.event)
    while position < needs.demands.count {
      let call = needs.demands[position]
      if !isDone(call, node) { return call }
      position += 1
    }
    return nil
  }

  private func isDone(_ call: Int, _ node: Node) -> Bool {
    problem.calls[call].firstEvent <= node.event && node.done.contains(problem.calls[call].slot)
  }

  /// Whether some operation that hasn't taken effect can restore the state before `demand` is answered.
  private func hasSupply(_ needs: LinearizabilityProblem.StateNeeds, for demand: Int, _ node: Node) -> Bool {
    var position = needs.supplies.lowerBound(of: node.event)
    while position < needs.supplies.count, needs.suppliesFirst[position] <= demand {
      let call = needs.supplies[position]
      if call != demand, problem.calls[call].firstEvent <= demand, !isDone(call, node) { return true }
      position += 1
    }
    return needs.maybeSupplies.contains { group in
      let spent = Int(node.spent[group])
      let firstEvents = problem.maybes[group].firstEvents
      return spent < firstEvents.count && firstEvents[spent] <= demand
    }
  }

  // MARK: - Unobservable operations

  /// Adds a configuration after an operation. If the operation overwrites the state, others may take effect
  /// immediately before it. Nothing else needs to be considered, unless some operation depends on the state
  /// in an unknown way.
  private mutating func addHiding(_ node: Node, isBlind: Bool) {
    guard isBlind else { return add(node) }
    var hiding = node
    for call in problem.calls(at: node.event) where !node.done.contains(problem.calls[call].slot) {
      let kind = problem.kinds[problem.calls[call].kind]
      guard kind.isBlind, let needs = problem.needs(of: kind.after), needs.maybeDemandCount == 0,
        firstDemand(needs, node) == nil
      else { continue }
      hiding.done.insert(problem.calls[call].slot)
      hiding.taken.insert(call, at: hiding.taken.count - 1)
    }
    add(hiding)
    let isUnclear = problem.hasUnclearMaybe || problem.lastUnclearCall >= node.event
    if isUnclear, hiding.taken.count > node.taken.count { add(node) }
  }
}
