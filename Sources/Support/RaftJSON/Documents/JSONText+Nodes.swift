import RaftCore

extension JSONText {
  /// The position of a value in a text. Its numbers have 32 bits, because a path can select millions of values.
  package struct Node: Hashable, Sendable {
    /// The memory that is charged for a node in a list. It also covers what a command keeps for that node, such as its result.
    /// A new value needs a new feature level.
    static var chargedBytes: Int { 112 }

    private let start, end, nameStart, parentStart, parentEnd, number, levels: UInt32

    init(_ range: Range<Int>, level: Int) {
      self.init(range, itemStart: range.lowerBound, parent: 0..<0, index: 0, level: level)
    }

    init(_ range: Range<Int>, itemStart: Int, parent: Range<Int>, index: Int, level: Int) {
      (start, end, nameStart) = (UInt32(range.lowerBound), UInt32(range.upperBound), UInt32(itemStart))
      (parentStart, parentEnd) = (UInt32(parent.lowerBound), UInt32(parent.upperBound))
      (number, levels) = (UInt32(index), UInt32(level))
    }

    package var range: Range<Int> { Int(start)..<Int(end) }
    /// The start of its name in an object; otherwise, that of the value.
    var itemStart: Int { Int(nameStart) }
    /// The range of the array or object around it, and the number of values before it there.
    var parent: Range<Int> { Int(parentStart)..<Int(parentEnd) }
    package var index: Int { Int(number) }
    /// The number of arrays and objects around it.
    var level: Int { Int(levels) }
    /// The range of its name, including quotes; empty outside of an object.
    var name: Range<Int> { itemStart..<max(Int(start) - 1, itemStart) }
    /// The range of its name and its value.
    var item: Range<Int> { itemStart..<Int(end) }
  }

  /// A list of nodes that grows in small blocks. An array needs three times its size at once whenever it doubles.
  package struct Nodes: RandomAccessCollection, Sendable {
    private static var blockCount: Int { 256 }

    private var blocks: [[Node]] = []
    private var rest: [Node] = []

    init() {}

    init(_ node: Node) { rest = [node] }

    package var startIndex: Int { 0 }
    package var endIndex: Int { blocks.count * Self.blockCount + rest.count }

    package subscript(position: Int) -> Node {
      let (block, place) = position.quotientAndRemainder(dividingBy: Self.blockCount)
      return block == blocks.count ? rest[place] : blocks[block][place]
    }

    mutating func append(_ node: Node) {
      if rest.count == Self.blockCount {
        blocks.append(exchange(&rest, with: []))
        rest.reserveCapacity(Self.blockCount)
      }
      rest.append(node)
    }

    /// Charges for a node, and appends it.
    mutating func add(_ node: Node, _ work: inout JSONWork) throws {
      try work.hold(Node.chargedBytes)
      append(node)
    }

    /// Sorts some positions by the order of their nodes in the text. Those of a repeated node keep their order.
    func sort(positions: inout [Int]) {
      positions.sort { (self[$0].range.lowerBound, $0) < (self[$1].range.lowerBound, $1) }
    }
  }
}
