import RaftCore

extension JSONText {
  /// A spelling without repeated names.
  package enum Form: Sendable {
    /// Everything else stays as it is.
    case distinct
    /// Equal values have the same text: members are sorted, and a number has one spelling. 1 and 1.0 differ.
    case comparable
    /// The same, but 1 and 1.0 are equal.
    case numeric
  }

  /// The white space of a text for people.
  package struct Layout: Hashable, Sendable {
    /// What is written for each level at the start of a line, between lines, and after a colon.
    package var indent = Bytes()
    package var newline = Bytes()
    package var space = Bytes()

    package init() {}
  }

  /// Returns a value in another spelling.
  package func rewritten(_ node: Node, as form: Form, _ work: inout JSONWork) throws -> Bytes {
    var output = Bytes()
    try write(node, as: form, to: &output, &work)
    return output
  }

  private func write(_ node: Node, as form: Form, to output: inout Bytes, _ work: inout JSONWork) throws {
    let kind = self[node].kind
    if form != .distinct, let number = try JSONNumber(self[node], &work) {
      return try work.append(number.comparableText(isNumeric: form == .numeric)[...], to: &output)
    }
    guard kind == .array || kind == .object else { return try work.append(bytes[node.range], to: &output) }
    var items: [Node] = []
    var positions: [ArraySlice<UInt8>: Int] = [:]
    for child in try children(of: node, &work) {
      try work.charge(4 * JSONWork.stepUnits)
      try work.hold(Node.chargedBytes)
      let position = kind == .object ? positions[bytes[child.name]] : nil
      if kind == .object, position == nil { positions[bytes[child.name]] = items.count }
      if let position { items[position] = child } else { items.append(child) }
    }
    if kind == .object, form != .distinct {
      try work.charge(items.reduce(0) { $0 + 64 + $1.name.count } * (64 - items.count.leadingZeroBitCount))
      items.sort { bytes[$0.name].lexicographicallyPrecedes(bytes[$1.name]) }
    }
    output.append(bytes[node.range.lowerBound])
    for (position, item) in items.enumerated() {
      if position > 0 { output.append(UInt8(ascii: ",")) }
      try work.append(bytes[item.itemStart..<item.range.lowerBound], to: &output)
      try write(item, as: form, to: &output, &work)
    }
    output.append(bytes[node.range.upperBound - 1])
    work.heldBytes -= Node.chargedBytes * items.count
  }

  /// Appends an array of some values.
  package func write(list nodes: Nodes, to output: inout Bytes, _ work: inout JSONWork) throws {
    output.append(UInt8(ascii: "["))
    for (position, node) in nodes.enumerated() {
      if position > 0 { output.append(UInt8(ascii: ",")) }
      try work.append(bytes[node.range], to: &output)
    }
    output.append(UInt8(ascii: "]"))
  }

  /// Whether the parser of Redis accepts the text. It refuses halves of surrogate pairs, and numbers beyond a double.
  package func suitsRedis(_ work: inout JSONWork) throws -> Bool {
    try work.charge(JSONWork.parseUnits * bytes.count)
    var index = 0
    while index < bytes.count {
      let start = index
      if bytes[start] == UInt8(ascii: "\"") {
        index = bytes.endOfString(at: start, before: bytes.count)
        if bytes[start..<index].contains(UInt8(ascii: "\\")), JSONSlice(bytes, at: start..<index).bytes == nil
        {
          return false
        }
      } else if bytes[start] &- 0x30 < 10 {
        index = bytes[start...].firstIndex { $0 == UInt8(ascii: ",") || $0 | 0x20 == 0x7D } ?? bytes.count
        let mayBeHuge =
          index - start > 300 || bytes[start..<index].contains { $0 | 0x20 == UInt8(ascii: "e") }
        if mayBeHuge, try JSONNumber(JSONSlice(bytes, at: start..<index), &work)?.double.isFinite != true {
          return false
        }
      } else {
        index += 1
      }
    }
    return true
  }
}

extension JSONText.Layout {
  /// Returns a canonical text with this white space. Empty arrays and objects get none.
  package func applied(to text: Bytes, _ work: inout JSONWork) throws -> Bytes {
    guard self != Self() else { return text }
    try work.charge(JSONWork.parseUnits * text.count)
    var (output, index, level) = (Bytes(), 0, 0)
    func breakLine() throws {
      try work.append(newline[...], to: &output)
      for _ in 0..<(indent.isEmpty ? 0 : max(level, 0)) { try work.append(indent[...], to: &output) }
    }
    while index < text.count {
      let (start, byte) = (index, text[index])
      // Brackets and braces differ in one bit.
      let (opens, closes) = (byte | 0x20 == 0x7B, byte | 0x20 == 0x7D)
      let isEmpty = opens && start + 1 < text.count && text[start + 1] == byte + 2
      index =
        byte == UInt8(ascii: "\"")
        ? text.endOfString(at: start, before: text.count) : start + (isEmpty ? 2 : 1)
      if closes {
        level -= 1
        try breakLine()
      }
      try work.append(text[start..<index], to: &output)
      if opens, !isEmpty { level += 1 }
      if opens && !isEmpty || byte == UInt8(ascii: ",") { try breakLine() }
      if byte == UInt8(ascii: ":") { try work.append(space[...], to: &output) }
    }
    return output
  }
}

extension JSONWriter {
  /// Writes a string from its UTF-8.
  package mutating func write(utf8 content: some Sequence<UInt8>) {
    bytes.append(UInt8(ascii: "\""))
    for byte in content { Self.append(asciiOrUTF8: byte, to: &bytes) }
    bytes.append(UInt8(ascii: "\""))
  }
}
