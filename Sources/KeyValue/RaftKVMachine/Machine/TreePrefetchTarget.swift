import RaftCore
import RaftStore

/// The entries of a tree that a request will probably use.
enum TreePrefetchTarget: Sendable {
  /// The ranks between two inclusive positions. Negative ones count from the end.
  case ranks(Int64, Int64)
  case key(Bytes)

  /// The maximum number of children of one page.
  private static var childrenMax: Int { 16 }

  /// Returns the positions that a request names; nil if it names none.
  static func positions(in words: Words, _ info: CommandInfo) -> [Self]? {
    let (first, last) = (Self.ranks(0, 0), Self.ranks(-1, -1))
    func integer(_ index: Int) -> Int64? { index < words.count ? words.integer(index) : nil }
    let bounds = integer(2).flatMap { start in integer(3).map { (start: start, stop: $0) } }
    switch info.name {
    case "lpush", "lpushx", "lpop", "blpop", "zpopmin", "bzpopmin", "xtrim": return [first]
    case "rpush", "rpushx", "rpop", "brpop", "zpopmax", "bzpopmax", "xadd": return [last]
    case "lmove", "blmove", "rpoplpush", "brpoplpush", "lmpop", "blmpop", "zmpop", "bzmpop", "lrem":
      return [first, last]
    case "hgetall", "hkeys", "hvals", "smembers", "sinter", "sunion", "sdiff": return [.ranks(0, -1)]
    case "lindex", "lset": return integer(2).map { [.ranks($0, $0)] }
    case "ltrim": return bounds.map { [.ranks(0, $0.start), .ranks($0.stop, -1)] }
    case "lrange", "zremrangebyrank": return bounds.map { [.ranks($0.start, $0.stop)] }
    case "zrevrange": return bounds.map { [.ranks(~$0.stop, ~$0.start)] }
    default: return nil
    }
  }

  /// Returns the children of the root that lead to the entries. Each of them leads to the next level in turn.
  func pages(of collection: StoredCollection) -> [PrefetchRequest] {
    children(
      of: collection.tree.page, ranked: 0..<collection.tree.count, height: collection.tree.height, collection)
  }

  private func children(of page: Bytes, ranked own: Range<Int>, height: Int, _ collection: StoredCollection)
    -> [PrefetchRequest]
  {
    page.lend { page in
      guard height > 0 else { return overflowRecords(of: page, ranked: own, collection) }
      guard let branch = BranchPage(page, total: own.count) else { return [] }
      let (first, last): (Int, Int)
      switch self {
      case .key(let key):
        first = key.lend { branch.child(at: .key($0)) }
        last = first
      case .ranks(let start, let stop):
        let ranks = Range(from: start, through: stop, count: collection.count).prefix(512).clamped(to: own)
        guard !ranks.isEmpty else { return [] }
        first = branch.child(at: .rank(ranks.lowerBound - own.lowerBound))
        last = branch.child(at: .rank(ranks.upperBound - 1 - own.lowerBound))
      }
      let chosen = (first...max(first, last)).prefix(Self.childrenMax)
      // Children with overlapping ranks, as in a forged tree, would multiply the work at each level.
      guard chosen.allSatisfy({ branch.ranks(ofChild: $0) != nil }) else { return [] }
      return chosen.map { index in
        let key = collection.stored(page: branch.number(ofChild: index))
        guard let ranks = branch.ranks(ofChild: index) else { return PrefetchRequest(key) }
        let below = own.lowerBound + ranks.lowerBound..<own.lowerBound + ranks.upperBound
        return PrefetchRequest(key) { children(of: $0, ranked: below, height: height - 1, collection) }
      }
    }
  }

  private func overflowRecords(of leaf: BorrowedBytes, ranked own: Range<Int>, _ collection: StoredCollection)
    -> [PrefetchRequest]
  {
    guard case .ranks(let start, let stop) = self else { return [] }
    let ranks = Range(from: start, through: stop, count: collection.count).prefix(Self.childrenMax).clamped(
      to: own)
    var reader = LeafReader(bytes: leaf)
    reader.skip(ranks.lowerBound - own.lowerBound)
    return ranks.compactMap { _ in
      let entry = reader.next()
      let number = max(entry.keyRecord, entry.valueRecord)
      return number == 0 ? nil : PrefetchRequest(collection.stored(page: number))
    }
  }
}
