import RaftCore

extension JSONText {
  /// Returns the values that a path selects, in its order. A value may be among them more than once.
  package func select(_ path: JSONPath, _ work: inout JSONWork) throws -> Nodes {
    try select(path.steps[...], from: root, &work)
  }

  func select(_ steps: ArraySlice<JSONPath.Step>, from start: Node, _ work: inout JSONWork) throws -> Nodes {
    var nodes = Nodes(start)
    for var step in steps where !nodes.isEmpty {
      try work.charge(JSONWork.stepUnits + 64 * nodes.count)
      if case .filter(let filter) = step { step = .filter(try bound(filter, &work)) }
      var found = Nodes()
      for node in nodes { try take(step, from: node, into: &found, &work) }
      nodes = found
    }
    return nodes
  }

  private func take(_ step: JSONPath.Step, from node: Node, into found: inout Nodes, _ work: inout JSONWork)
    throws
  {
    switch step {
    case .names(let names):
      try work.charge(16 * names.count)
      for name in names { if let member = try member(name, of: node, &work) { try found.add(member, &work) } }
    case .indices(let indices):
      guard self[node].kind == .array else { return }
      let count = indices.contains { $0 < 0 } ? try count(of: node, &work) : 0
      // As in Redis, an index before the start means the first element.
      for index in indices.map({ $0 < 0 ? max($0 + count, 0) : $0 }) {
        let element = try children(of: node, &work).first { $0.index == index }
        if let element { try found.add(element, &work) }
      }
    case .slice(let start, let end, let step):
      guard self[node].kind == .array else { return }
      let count = start < 0 || end < 0 ? try count(of: node, &work) : 0
      let (first, limit) = (start < 0 ? max(start + count, 0) : start, end < 0 ? end + count : end)
      for child in try children(of: node, &work) where child.index >= first {
        guard child.index < limit else { return }
        if (child.index - first) % step == 0 { try found.add(child, &work) }
      }
    case .all: for child in try children(of: node, &work) { try found.add(child, &work) }
    case .descendants:
      // Another step always follows, and only arrays and objects have anything to select.
      guard self[node].kind == .array || self[node].kind == .object else { return }
      try found.add(node, &work)
      for child in try children(of: node, &work) { try take(step, from: child, into: &found, &work) }
    case .filter(let filter):
      for child in try children(of: node, &work) {
        if try work.borrowing({ try holds(filter, for: child, &$0) }) { try found.add(child, &work) }
      }
    }
  }

  // MARK: - Filters

  /// Returns a filter with the values of its paths from the root. Otherwise, each element would scan the whole text.
  private func bound(_ filter: JSONPath.Filter, _ work: inout JSONWork) throws -> JSONPath.Filter {
    func bind(_ operand: JSONPath.Operand) throws -> JSONPath.Operand {
      if case .root = operand { .values(try values(of: operand, at: root, &work)) } else { operand }
    }
    try work.charge(JSONWork.stepUnits)
    return switch filter {
    case .any(let filters): .any(try filters.map { try bound($0, &work) })
    case .every(let filters): .every(try filters.map { try bound($0, &work) })
    case .exists(let operand): .exists(try bind(operand))
    case .compares(let left, let comparison, let right):
      .compares(try bind(left), comparison, try bind(right))
    case .matches(let operand, let expression): .matches(try bind(operand), expression)
    }
  }

  private func values(of operand: JSONPath.Operand, at node: Node, _ work: inout JSONWork) throws
    -> [JSONSlice]
  {
    try work.charge(JSONWork.stepUnits)
    return switch operand {
    case .values(let values): values
    case .current(let steps): try select(steps[...], from: node, &work).map { self[$0] }
    case .root(let steps): try select(steps[...], from: root, &work).map { self[$0] }
    }
  }

  /// A comparison holds if it does for any pair of its operands' values, and `!=` if `==` doesn't.
  private func holds(_ filter: JSONPath.Filter, for node: Node, _ work: inout JSONWork) throws -> Bool {
    switch filter {
    case .any(let filters): return try filters.contains { try holds($0, for: node, &work) }
    case .every(let filters): return try filters.allSatisfy { try holds($0, for: node, &work) }
    case .exists(let operand): return try !values(of: operand, at: node, &work).isEmpty
    case .matches(let operand, let expression):
      return try values(of: operand, at: node, &work).contains { try $0.matches(expression, &work) }
    case .compares(let left, let comparison, let right):
      let (lefts, rights) = (try values(of: left, at: node, &work), try values(of: right, at: node, &work))
      let isMet =
        try !rights.isEmpty
        && lefts.contains { left in
          try rights.contains { try left.meets(comparison, $0, &work) }
        }
      return isMet != (comparison == .unequal)
    }
  }
}

extension JSONSlice {
  fileprivate func matches(_ expression: RegularExpression, _ work: inout JSONWork) throws -> Bool {
    try work.charge(JSONWork.stepUnits + JSONWork.scanUnits * length)
    return try bytes.map { try expression.isFound(in: $0, &work) } ?? false
  }

  /// Compares two values. For `unequal`, it also returns whether they are equal.
  fileprivate func meets(_ comparison: JSONPath.Comparison, _ other: JSONSlice, _ work: inout JSONWork) throws
    -> Bool
  {
    try work.charge(JSONWork.stepUnits)
    guard kind == other.kind else { return false }
    try work.charge(JSONWork.scanUnits * (length + other.length))
    switch comparison {
    case .matching:
      guard let pattern = other.bytes else { return false }
      // A document's own strings aren't the client's mistakes.
      do { return try matches(RegularExpression(pattern, &work), &work) } catch JSONFailure.invalid {
        return false
      }
    case .equal, .unequal:
      guard kind == .array || kind == .object else { return try order(to: other, &work) == 0 }
      let (one, two) = (JSONText(canonical: copiedText), JSONText(canonical: other.copiedText))
      return try one.rewritten(one.root, as: .numeric, &work) == two.rewritten(two.root, as: .numeric, &work)
    case .less: return try order(to: other, &work) ?? 0 < 0
    case .atMost: return try order(to: other, &work) ?? 1 <= 0
    case .greater: return try order(to: other, &work) ?? 0 > 0
    case .atLeast: return try order(to: other, &work) ?? -1 >= 0
    }
  }

  /// Returns -1, 0 or 1 for a value of the same kind; nil for arrays and objects.
  private func order(to other: JSONSlice, _ work: inout JSONWork) throws -> Int? {
    guard kind != .array, kind != .object else { return nil }
    guard text != other.text else { return 0 }
    if let own = try JSONNumber(self, &work), let second = try JSONNumber(other, &work) {
      return own.compared(to: second)
    }
    return (bytes ?? copiedText).lexicographicallyPrecedes(other.bytes ?? other.copiedText) ? -1 : 1
  }
}
