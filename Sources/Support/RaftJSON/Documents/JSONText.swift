import RaftCore

/// A document in the canonical form of ``JSONParser``. Reads and edits work on the text itself, and build no tree. So
/// all that an edit doesn't touch keeps its bytes.
package struct JSONText: Hashable, Sendable {
  /// The most levels of arrays and objects, as in Redis. It also bounds all recursion.
  package static var depthMax: Int { 127 }
  /// The size of the longest text in which a ``Node`` can have a position. Stored values are far shorter.
  static var bytesMax: Int { Int(Int32.max) }

  package let bytes: Bytes
  /// The levels of arrays and objects that it has at most.
  let depth: Int

  /// The values in an array or an object, in order.
  package struct Children: Sequence, IteratorProtocol {
    fileprivate let bytes: Bytes
    fileprivate let parent: Node
    fileprivate let haveNames: Bool
    fileprivate var position: Int
    fileprivate var index = 0

    package mutating func next() -> Node? {
      let limit = parent.range.upperBound - 1
      guard position < limit else { return nil }
      let start = haveNames ? bytes.endOfString(at: position, before: limit) + 1 : position
      guard start < limit else { return nil }
      let end = bytes.endOfValue(at: start, before: limit)
      defer { (position, index) = (end + 1, index + 1) }
      return Node(
        start..<end, itemStart: position, parent: parent.range, index: index, level: parent.level + 1)
    }
  }

  init(canonical bytes: Bytes, depth: Int = depthMax) { (self.bytes, self.depth) = (bytes, depth) }

  /// Takes a valid text from the store. Nearly all are canonical, and need no parser.
  package init(stored bytes: Bytes, _ work: inout JSONWork) throws {
    try work.charge(JSONWork.scanUnits * bytes.count)
    let survey = Survey(of: bytes)
    guard survey.depth <= Self.depthMax else { throw JSONFailure.tooDeep }
    self.init(canonical: survey.isCanonical ? bytes : try Self.parse(bytes, &work), depth: survey.depth)
  }

  /// Parses a client's text. By default, a name that is repeated in an object keeps its first position, and gets its last value.
  package init(parsing input: Bytes, keepsRepeats: Bool = false, _ work: inout JSONWork) throws {
    let bytes = try Self.parse(input, &work)
    try work.charge(JSONWork.parseUnits * bytes.count)
    let survey = Survey(of: bytes, comparesNames: !keepsRepeats)
    self.init(canonical: bytes, depth: survey.depth)
    guard survey.mayRepeatNames else { return }
    self.init(canonical: try rewritten(root, as: .distinct, &work), depth: depth)
  }

  private static func parse(_ input: Bytes, _ work: inout JSONWork) throws -> Bytes {
    try work.charge(JSONWork.stepUnits + JSONWork.parseUnits * input.count)
    guard input.count <= Self.bytesMax else { throw JSONFailure.tooLong }
    try work.hold(input.count)
    var parser = JSONParser(nestingMax: depthMax)
    do throws(JSONError) {
      let end = try parser.parse(input)
      try parser.finish()
      if let place = input[end...].firstIndex(where: { !" \t\r\n".utf8.contains($0) }) {
        throw JSONError(.malformed, "more follows the value", offset: place)
      }
    } catch {
      throw error.kind == .tooDeep ? JSONFailure.tooDeep : JSONFailure.invalid("invalid JSON: \(error)")
    }
    return parser.text
  }

  /// The whole document.
  package var root: Node { Node(bytes.indices, level: 0) }

  package subscript(node: Node) -> JSONSlice { JSONSlice(bytes, at: node.range) }

  /// Returns the name of an object's member, as a JSON string.
  package func name(of node: Node) -> JSONSlice { JSONSlice(bytes, at: node.name) }

  /// Returns the values in an array or an object; none for any other value.
  package func children(of node: Node, _ work: inout JSONWork) throws -> Children {
    let kind = self[node].kind
    let hasChildren = kind == .array || kind == .object
    try work.charge(64 + (hasChildren ? JSONWork.scanUnits * node.range.count : 0))
    return Children(
      bytes: bytes, parent: node, haveNames: kind == .object,
      position: hasChildren ? node.range.lowerBound + 1 : node.range.upperBound)
  }

  /// Returns the number of values in an array or an object.
  package func count(of node: Node, _ work: inout JSONWork) throws -> Int {
    try children(of: node, &work).reduce(0) { count, _ in count + 1 }
  }

  /// Returns the last member with a name, which is a canonical JSON string.
  func member(_ name: Bytes, of node: Node, _ work: inout JSONWork) throws -> Node? {
    guard self[node].kind == .object else { return nil }
    var found: Node?
    for child in try children(of: node, &work) where self.name(of: child).hasText(name) { found = child }
    return found
  }

  /// What one pass over a text tells.
  private struct Survey {
    var depth = 0
    var isCanonical: Bool
    var mayRepeatNames = false
    /// The hashes of the names in the open objects, and the position at which those of each level start.
    private var hashes: [UInt64] = []
    private var starts: [Int] = []

    init(of bytes: Bytes, comparesNames: Bool = false) {
      isCanonical = !bytes.isEmpty
      var (index, open) = (0, 0)
      while index < bytes.count {
        let start = index
        index &+= 1
        switch bytes[start] {
        case UInt8(ascii: "\""):
          index = bytes.endOfString(at: start, before: bytes.count, isCanonical: &isCanonical)
          guard comparesNames, index < bytes.count, bytes[index] == UInt8(ascii: ":") else { continue }
          hashes.append(bytes[start..<index].reduce(0) { ($0 ^ UInt64($1)) &* 0x100_0000_01B3 })
        case UInt8(ascii: "["), UInt8(ascii: "{"):
          open &+= 1
          depth = max(depth, open)
          if comparesNames { starts.append(hashes.count) }
        case UInt8(ascii: "]"), UInt8(ascii: "}"):
          open &-= 1
          if open < 0 { isCanonical = false }
          if comparesNames { compareNames() }
        case ...0x20: isCanonical = false
        default: break
        }
      }
    }

    private mutating func compareNames() {
      guard let start = starts.popLast(), start < hashes.count else { return }
      hashes[start...].sort()
      if (start + 1..<hashes.count).contains(where: { hashes[$0] == hashes[$0 - 1] }) {
        mayRepeatNames = true
      }
      hashes.removeSubrange(start...)
    }
  }
}

extension Bytes {
  /// Returns the position after the string whose opening quote is at `start`.
  @inline(__always)
  func endOfString(at start: Int, before limit: Int) -> Int {
    var isCanonical = true
    return endOfString(at: start, before: limit, isCanonical: &isCanonical)
  }

  /// Does the same, and clears a flag at an escape that may have another spelling.
  @inline(__always)
  fileprivate func endOfString(at start: Int, before limit: Int, isCanonical: inout Bool) -> Int {
    var index = start &+ 1
    while index < limit {
      index = endOfPlainRun(in: index..<limit, isASCII: false) &+ 1
      guard index < limit else { break }
      if self[index &- 1] == UInt8(ascii: "\"") { return index }
      if self[index] == UInt8(ascii: "u") || self[index] == UInt8(ascii: "/") { isCanonical = false }
      index &+= 1
    }
    return limit
  }

  /// Returns the position of the comma after the value at `start`, or the limit.
  fileprivate func endOfValue(at start: Int, before limit: Int) -> Int {
    var (index, open) = (start, 0)
    repeat {
      switch self[index] {
      case UInt8(ascii: "\""): index = endOfString(at: index, before: limit) &- 1
      case UInt8(ascii: "["), UInt8(ascii: "{"): open &+= 1
      case UInt8(ascii: "]"), UInt8(ascii: "}"): open &-= 1
      default: break
      }
      index &+= 1
    } while index < limit && (open > 0 || self[index] != UInt8(ascii: ","))
    return index
  }
}
