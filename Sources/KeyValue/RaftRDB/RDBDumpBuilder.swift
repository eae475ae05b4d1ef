import RaftCore

/// Collects the items of a small collection, to make a dump of them. One RESTORE replaces a key with its expiry at
/// once, and is less work for a node than adding members that may already exist.
package struct RDBDumpBuilder {
  private static let bytesMax = 256 << 10
  /// The size that each member counts in addition, which limits their number.
  private static let memberBytes = 64

  /// The items so far.
  package private(set) var items: [RDBValueItem] = []
  private let kind: RDBKind
  private var bytes = 0

  /// Returns nil for the kinds that gain nothing.
  package init?(_ kind: RDBKind) {
    guard [.list, .set, .sortedSet, .hash].contains(kind) else { return nil }
    self.kind = kind
  }

  /// Adds an item, and returns whether the value is still fit for a dump.
  package mutating func take(_ item: RDBValueItem) -> Bool {
    items.append(item)
    switch item {
    case .element(let member), .scored(let member, _): bytes += member.count
    case .field(let field, let value, expiry: nil): bytes += field.count + value.count
    default: return false
    }
    return bytes + items.count * Self.memberBytes <= Self.bytesMax
  }

  /// The dump. It is not compressed, so a node's limit on the size of a value also holds for each member.
  package var dump: Bytes {
    let writer = RDBWriter()
    writer.begin(kind, key: nil)
    writer.write(length: UInt64(items.count))
    for item in items {
      switch item {
      case .element(let element): writer.write(element)
      case .scored(let member, let score):
        writer.write(member)
        writer.write(score: score)
      case .field(let field, let value, _):
        writer.write(field)
        writer.write(value)
      default: break
      }
    }
    return writer.finishDump()
  }
}
