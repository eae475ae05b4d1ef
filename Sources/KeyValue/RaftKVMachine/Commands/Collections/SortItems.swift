import RaftCore

import struct RaftSystem.ByteArrayBuilder
import struct RaftSystem.ByteBuffer

/// What SORT compares. The texts share one array, so sorting counts no references.
struct SortItems {
  private struct Item {
    let number: Double
    /// Nil sorts first.
    let weight: Range<Int>?
    let member: Range<Int>
    let position: Int
  }

  private var texts = ByteBuffer()
  private var items: [Item] = []
  /// The charge for sorting them.
  private(set) var units = 0

  mutating func add(_ member: Bytes, weight: Bytes?, isWeightCompared: Bool, number: Double) {
    units += 8 * (member.count + (weight?.count ?? 0) + 512)
    let compared = isWeightCompared ? weight.map { keep($0) } : nil
    items.append(Item(number: number, weight: compared, member: keep(member), position: items.count))
  }

  private mutating func keep(_ text: Bytes) -> Range<Int> {
    texts.append(upTo: text.count) { $0.append(string: text) }
    return texts.count - text.count..<texts.count
  }

  /// Returns the positions of the items by number, then by weight, and then by member.
  func order(isDescending: Bool) -> [Int] {
    texts.withMemory { memory in
      let texts = BorrowedBytes(memory)
      func precedes(_ one: Item, _ other: Item) -> Bool {
        if one.number != other.number { return one.number < other.number }
        if let weight = one.weight, let otherWeight = other.weight {
          let order = texts.part(weight).order(against: texts.part(otherWeight))
          if order != 0 { return order < 0 }
        } else if one.weight != other.weight {
          return one.weight == nil
        }
        return texts.part(one.member).order(against: texts.part(other.member)) < 0
      }
      return items.sorted { isDescending ? precedes($1, $0) : precedes($0, $1) }.map(\.position)
    }
  }
}
