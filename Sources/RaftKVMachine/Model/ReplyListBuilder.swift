import RaftCore

import struct RaftSystem.ByteArrayBuilder
import struct RaftSystem.ByteBuffer

/// A list that takes the members or values which a command reads.
protocol ByteStringCollector {
  mutating func add(_ item: some ByteString)
}

extension [Bytes]: ByteStringCollector {
  mutating func add(_ item: some ByteString) { append(item.array) }
}

/// Builds the reply that lists members or values. If its receiver takes a ``PackedStringListReply``, a short list becomes one.
struct ReplyListBuilder: ByteStringCollector {
  /// The size up to which a list stays flat. Connections encode a longer one in chunks.
  private static var flatBytesMax: Int { 64 << 10 }

  private let shape: PackedStringListReply.Shape
  private var isFlat: Bool
  private var flat = ByteBuffer()
  private var items: [Reply] = []
  private var pairs: [Reply.Pair] = []

  init(_ shape: PackedStringListReply.Shape, mayBeFlat: Bool) {
    (self.shape, isFlat) = (shape, mayBeFlat)
  }

  /// Makes room for items of about some size in all, before the first one is added.
  mutating func expect(items: Int, bytes: Int) {
    guard isFlat else { return }
    flat = ByteBuffer(capacity: min(min(items, 4_096) * (Reply.overheadBytes + 4) + bytes, Self.flatBytesMax))
  }

  @inline(__always)
  mutating func add(_ item: some ByteString) {
    if !addFlat(item, isDouble: false) { add(reply: .bulk(item.array)) }
  }

  mutating func add(score: Double, by rules: Rules) {
    if abs(score) < 1e15, Double(Int64(score)).bitPattern == score.bitPattern,
      addFlat(NumberText.inlineText(Int64(score)), isDouble: true)
    {
      return
    }
    guard isFlat, addFlat(ScoreText.bytes(score, by: rules), isDouble: true) else {
      return add(reply: ScoreText.reply(score, by: rules))
    }
  }

  @inline(__always)
  private mutating func addFlat(_ item: some ByteString, isDouble: Bool) -> Bool {
    guard isFlat, flat.count + item.count <= Self.flatBytesMax else { return false }
    flat.append(upTo: Reply.overheadBytes + item.count) {
      $0.append(littleEndian: UInt64(item.count))
      $0.append(littleEndian: isDouble ? 1 : 0 as UInt64)
      $0.append(string: item)
    }
    return true
  }

  private mutating func add(reply item: consuming Reply) {
    if exchange(&isFlat, with: false) {
      PackedStringListReply(shape: shape, items: flat.take()).visit { bytes, isDouble in
        add(reply: isDouble ? .double(BorrowedBytes(bytes).text) : .bulk(Bytes(bytes)))
      }
    }
    guard shape.hasPairs, let key = items.popLast() else { return items.append(item) }
    pairs.append(Reply.Pair(key, item))
  }

  mutating func finish() -> Reply {
    if isFlat { return .verbatim(format: shape.format, text: flat.take()) }
    return switch shape {
    case .array: .array(items)
    case .set: .set(items)
    case .map: .map(pairs)
    case .pairs: .pairs(pairs)
    }
  }
}

/// A list of strings in one array, on its way from a read to a connection of the same node. With an array for each
/// item, allocating and freeing them takes longer than all the rest of the request.
///
/// The public ``Reply`` can't grow, so it travels as a verbatim text. Its format has more than the three bytes that a
/// script can give. Each item has its length and whether it's a double (8 bytes each), so that ``Reply/bytes`` is the same
/// for both forms.
package struct PackedStringListReply {
  /// The case of ``Reply`` that it stands for.
  package enum Shape: CaseIterable {
    case array, set, map, pairs

    package var hasPairs: Bool { self == .map || self == .pairs }

    fileprivate var format: String {
      switch self {
      case .array: "flat array"
      case .set: "flat set"
      case .map: "flat map"
      case .pairs: "flat pairs"
      }
    }
  }

  package let shape: Shape
  fileprivate let items: Bytes
}

extension PackedStringListReply {
  /// Returns nil for an ordinary verbatim text.
  package init?(format: String, text: Bytes) {
    guard let shape = Shape.allCases.first(where: { $0.format == format }) else { return nil }
    self.init(shape: shape, items: text)
  }

  /// A bound for the size of the items in any protocol.
  package var bytes: Int { items.count }

  /// The number of items, or of pairs.
  package var count: Int {
    var count = 0
    items.lend { items in
      var place = 0
      while place < items.count {
        (place, count) = (place + Reply.overheadBytes + Int(items.littleEndian(at: place)), count &+ 1)
      }
    }
    return shape.hasPairs ? count / 2 : count
  }

  /// Lends each item to `body`, which must not keep it.
  package func visit(_ body: (UnsafeRawBufferPointer, _ isDouble: Bool) -> Void) {
    items.lend { items in
      var place = 0
      while place < items.count {
        let item = items.part(from: place + Reply.overheadBytes, upTo: Int(items.littleEndian(at: place)))
        body(item.memory, items[place + 8] == 1)
        place += Reply.overheadBytes + item.count
      }
    }
  }
}
