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

/// Builds the reply that lists members or values. If its receiver takes a ``PackedStringListReply``, it becomes one, unless
/// it has many long items.
struct ReplyListBuilder: ByteStringCollector {
  /// The average size up to which the items of a long list stay flat. Growing one array of longer items would take more
  /// memory than an array for each.
  private static var flatItemBytes: Int { 96 }

  private let shape: PackedStringListReply.Shape
  private var isFlat: Bool
  private var flat = ByteBuffer()
  private var flatCount = 0
  private var items: [Reply] = []
  private var pairs: [Reply.Pair] = []

  init(_ shape: PackedStringListReply.Shape, mayBeFlat: Bool) {
    (self.shape, isFlat) = (shape, mayBeFlat)
  }

  /// Makes room for items of about some size in all, before the first one is added.
  mutating func expect(items: Int, bytes: Int) {
    guard isFlat else { return }
    let items = min(items, 1 << 17)
    flat = ByteBuffer(
      capacity: min(items * (Reply.overheadBytes + 4) + bytes, Self.flatBytesMax(items: items)))
  }

  private static func flatBytesMax(items: Int) -> Int {
    PackedStringListReply.chunkBytes &+ items &* flatItemBytes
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
    guard isFlat, item.count <= PackedStringListReply.chunkBytes,
      flat.count + item.count <= Self.flatBytesMax(items: flatCount)
    else { return false }
    flatCount &+= 1
    flat.append(upTo: Reply.overheadBytes + item.count) {
      $0.append(littleEndian: UInt64(item.count))
      $0.append(littleEndian: isDouble ? 1 : 0 as UInt64)
      $0.append(string: item)
    }
    return true
  }

  private mutating func add(reply item: consuming Reply) {
    if exchange(&isFlat, with: false) {
      PackedStringListReply(shape: shape, items: flat.take()[...]).visit { bytes, isDouble in
        add(reply: isDouble ? .double(BorrowedBytes(bytes).text) : .bulk(Bytes(bytes)))
      }
    }
    guard shape.hasPairs, let key = items.popLast() else { return items.append(item) }
    pairs.append(Reply.Pair(key, item))
  }

  mutating func finish() -> Reply {
    if isFlat {
      var text = flat.take()
      if flatCount > 0 { _ = text.overwrite(from: 12) { $0.append(littleEndian: UInt32(flatCount)) } }
      return .verbatim(format: shape.format, text: text)
    }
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
/// script can give. Each item has its length (8 bytes), whether it's a double, and in the first one the number of items
/// (4 bytes each). So ``Reply/bytes`` is the same for both forms.
package struct PackedStringListReply: Sendable {
  /// The size of the parts in which a connection encodes a long list.
  fileprivate static var chunkBytes: Int { 64 << 10 }

  /// The case of ``Reply`` that it stands for.
  package enum Shape: CaseIterable, Sendable {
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
  fileprivate var items: ArraySlice<UInt8>
}

extension PackedStringListReply {
  /// Returns nil for an ordinary verbatim text.
  package init?(format: String, text: Bytes) {
    guard let shape = Shape.allCases.first(where: { $0.format == format }) else { return nil }
    self.init(shape: shape, items: text[...])
  }

  /// A bound for the size of the items in any protocol.
  package var bytes: Int { items.count }

  /// The number of items, or of pairs, as long as none was removed.
  package var count: Int {
    let count = items.isEmpty ? 0 : Int(items.lend { $0.littleEndian(at: 8) } >> 32)
    return shape.hasPairs ? count / 2 : count
  }

  /// Removes and returns the first items. A pair stays together.
  package mutating func removeChunk() -> PackedStringListReply {
    var end = items.count > Self.chunkBytes ? 0 : items.count
    items.lend { items in
      var isInPair = false
      while end < min(items.count, Self.chunkBytes) || isInPair {
        end += Reply.overheadBytes + Int(items.littleEndian(at: end))
        isInPair = shape.hasPairs && !isInPair
      }
    }
    defer { items = items.dropFirst(end) }
    return PackedStringListReply(shape: shape, items: items.prefix(end))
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
