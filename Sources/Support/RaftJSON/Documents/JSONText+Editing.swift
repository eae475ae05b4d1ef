import RaftCore

extension JSONText {
  /// Gets the position of a node in its list, and its value by itself. Returns the new text, or nil to keep it.
  package typealias Edit = (_ position: Int, _ value: JSONText, _ work: inout JSONWork) throws -> Bytes?

  /// Returns the document after an edit of each node; nil if no edit has returned a text.
  ///
  /// Inner nodes come first, so the edit of an outer one sees their results. A repeated node is edited again.
  ///
  /// - Parameter kind: The kind of the values to edit; nil for all.
  package func editing(
    _ nodes: Nodes, of kind: JSONDocument.Kind? = nil, _ work: inout JSONWork, by edit: Edit
  )
    throws -> JSONText?
  {
    var order = nodes.indices.filter { kind == nil || self[nodes[$0]].kind == kind }
    try work.charge(order.count * (2 * JSONWork.stepUnits + 16 * (64 - order.count.leadingZeroBitCount)))
    nodes.sort(positions: &order)
    var waiting = order[...]
    var isChanged = false
    func splice(_ range: Range<Int>) throws -> Bytes {
      var (output, copied) = (Bytes(), range.lowerBound)
      try work.charge(range.count)
      // The margin spares most edits a second allocation. Inner levels reserve nothing, because a hundred of them
      // can surround one long value.
      if range == bytes.indices { output.reserveCapacity(range.count + 64) }
      while let first = waiting.first, case let inner = nodes[first].range,
        inner.lowerBound < range.upperBound
      {
        let repeats = waiting.prefix { nodes[$0].range.lowerBound == inner.lowerBound }
        waiting.removeFirst(repeats.count)
        var value = try splice(inner)
        // Each text counts until the next one replaces it. What else an edit holds, such as its reply, stays.
        for position in repeats {
          let heldBytes = work.heldBytes
          guard let edited = try edit(position, JSONText(canonical: value), &work) else { continue }
          if work.heldBytes - heldBytes < edited.count { try work.hold(edited.count) }
          work.heldBytes -= value.count
          (value, isChanged) = (edited, true)
        }
        work.heldBytes -= value.count
        try work.append(bytes[copied..<inner.lowerBound], to: &output)
        try work.append(value[...], to: &output)
        copied = inner.upperBound
      }
      try work.append(bytes[copied..<range.upperBound], to: &output)
      return output
    }
    let output = try splice(bytes.indices)
    return isChanged ? JSONText(canonical: output) : nil
  }

  /// Returns the nodes that are inside no other one, each once, in the order of the text.
  package static func outermost(_ nodes: Nodes, _ work: inout JSONWork) throws -> Nodes {
    guard nodes.count > 1 else { return nodes }
    try work.charge(nodes.count * 32 * (64 - nodes.count.leadingZeroBitCount))
    var (order, outer, end) = (Array(nodes.indices), Nodes(), 0)
    nodes.sort(positions: &order)
    for position in order {
      let node = nodes[position]
      if node.range.lowerBound >= end { outer.append(node) }
      end = max(end, node.range.upperBound)
    }
    return outer
  }

  /// Throws if this value is too deep to replace a node, or with `isInside`, to be added to it.
  package func checkDepth(at node: Node, isInside: Bool = false) throws {
    guard node.level + (isInside ? 1 : 0) + depth <= Self.depthMax else { throw JSONFailure.tooDeep }
  }

  // MARK: - Whole documents

  /// Returns the document with a value in place of each node; nil if there are none.
  package func replacing(_ nodes: Nodes, with value: JSONText, _ work: inout JSONWork) throws -> JSONText? {
    let nodes = try Self.outermost(nodes, &work)
    for node in nodes { try value.checkDepth(at: node) }
    return try editing(nodes, &work) { _, _, _ in value.bytes }
  }

  /// Returns the document with a merge patch applied to each node; nil if there are none.
  package func merging(_ patch: JSONText, into nodes: Nodes, _ work: inout JSONWork) throws -> JSONText? {
    for node in nodes { try patch.checkDepth(at: node) }
    return try editing(nodes, &work) { _, value, work in try patch.applied(to: value, &work).bytes }
  }

  /// Returns the document with a new member at a path; nil unless the path ends with a name that its object lacks.
  package func adding(_ value: JSONText, at path: JSONPath, _ work: inout JSONWork) throws -> JSONText? {
    guard path.isSingular, case .names(let names)? = path.steps.last,
      let parent = try select(path.steps.dropLast(), from: root, &work).first, self[parent].kind == .object,
      try member(names[0], of: parent, &work) == nil
    else { return nil }
    try value.checkDepth(at: parent, isInside: true)
    let item = names[0] + [UInt8(ascii: ":")] + value.bytes
    return try editing(Nodes(parent), &work) { _, object, work in
      try object.inserting(item, before: nil, &work)
    }
  }

  /// Returns the document without some nodes from ``outermost(_:_:)``. None may be the root.
  package func removing(_ nodes: Nodes, _ work: inout JSONWork) throws -> JSONText? {
    var parents = Nodes()
    var removed: [Int: Set<Int>] = [:]
    // With a repeated name, removing only the last member would uncover an earlier value.
    var names: [Int: Set<ArraySlice<UInt8>>] = [:]
    for node in nodes {
      try work.charge(4 * JSONWork.stepUnits + node.name.count)
      try work.hold(256)
      let start = node.parent.lowerBound
      if removed[start] == nil { parents.append(Node(node.parent, level: node.level - 1)) }
      removed[start, default: []].insert(node.index)
      if !node.name.isEmpty { names[start, default: []].insert(bytes[node.name]) }
    }
    return try editing(parents, &work) { position, parent, work in
      let start = parents[position].range.lowerBound
      let (gone, names) = (removed[start] ?? [], names[start])
      return try parent.keeping(&work) { child in
        !(names?.contains(parent.bytes[child.name]) ?? gone.contains(child.index))
      }
    }
  }

  // MARK: - One array or object

  /// Returns this array or object with only some of its values.
  package func keeping(_ work: inout JSONWork, where isKept: (Node) -> Bool) throws -> Bytes {
    var output = Bytes(bytes.prefix(1))
    for child in try children(of: root, &work) {
      try work.charge(JSONWork.stepUnits)
      guard isKept(child) else { continue }
      if output.count > 1 { output.append(UInt8(ascii: ",")) }
      try work.append(bytes[child.item], to: &output)
    }
    output += bytes.suffix(1)
    return output
  }

  /// Returns this array or object with further items, which commas separate, before a value or at the end.
  package func inserting(_ items: Bytes, before next: Node?, _ work: inout JSONWork) throws -> Bytes {
    let place = next?.itemStart ?? bytes.count - 1
    var output = Bytes()
    output.reserveCapacity(bytes.count + items.count + 1)
    try work.append(bytes[..<place], to: &output)
    if next == nil, bytes.count > 2 { output.append(UInt8(ascii: ",")) }
    try work.append(items[...], to: &output)
    if next != nil { output.append(UInt8(ascii: ",")) }
    try work.append(bytes[place...], to: &output)
    return output
  }

  // MARK: - Merge patches

  /// Returns the result of this merge patch (RFC 7386) for a value, or for none.
  package func applied(to target: JSONText?, _ work: inout JSONWork) throws -> JSONText {
    var output = Bytes()
    try write(patch: root, for: target?.root, in: target ?? self, to: &output, &work)
    return JSONText(canonical: output, depth: max(depth, target?.depth ?? 0))
  }

  private func write(
    patch: Node, for old: Node?, in target: JSONText, to output: inout Bytes, _ work: inout JSONWork
  ) throws {
    guard self[patch].kind == .object else { return try work.append(bytes[patch.range], to: &output) }
    var changes: [ArraySlice<UInt8>: (node: Node, isUsed: Bool)] = [:]
    for change in try children(of: patch, &work) {
      try work.charge(4 * JSONWork.stepUnits)
      try work.hold(256)
      changes[bytes[change.name]] = (change, false)
    }
    output.append(UInt8(ascii: "{"))
    let start = output.count
    func write(_ change: Node, for old: Node?) throws {
      guard self[change].kind != .null else { return }
      if output.count > start { output.append(UInt8(ascii: ",")) }
      try work.append(bytes[change.itemStart..<change.range.lowerBound], to: &output)
      try self.write(patch: change, for: old, in: target, to: &output, &work)
    }
    if let old, target[old].kind == .object {
      for member in try target.children(of: old, &work) {
        try work.charge(JSONWork.stepUnits)
        if let change = changes[target.bytes[member.name]]?.node {
          changes[target.bytes[member.name]] = (change, true)
          try write(change, for: member)
        } else {
          if output.count > start { output.append(UInt8(ascii: ",")) }
          try work.append(target.bytes[member.item], to: &output)
        }
      }
    }
    for change in try children(of: patch, &work) where changes[bytes[change.name]]?.isUsed == false {
      try write(change, for: nil)
    }
    output.append(UInt8(ascii: "}"))
  }
}
