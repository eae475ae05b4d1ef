import RaftCore
import RaftJSON
import RaftKVMachine
import RaftOperator
import RaftServer

// What is left of the writes of a ``SiteWorkload``, and what the operator is told about the others.

extension SiteWorld {
  /// Returns the writes that a node's cluster has kept, in order.
  func readList(at host: Int) -> [Int]? {
    guard case .array(let items)? = cluster.call("LRANGE", "list", "0", "-1", at: host) else {
      fail("the surviving cluster doesn't serve")
      return nil
    }
    let list = items.compactMap {
      if case .bulk(let text) = $0 { Int(String(decoding: text, as: UTF8.self)) } else { nil }
    }
    if Set(list).count != list.count { fail("a write has run twice") }
    return list
  }

  /// Returns the writes that `raftnode site rejoin` lists for the fenced sites; nil if it says that the list may be wrong.
  func readLostWrites() -> Set<Int>? {
    var writes: Set<Int> = []
    let survivor = leader(among: members.filter { cluster.status(of: $0)?.fork?.state == .committed }).map(
      cluster.address)
    for name in ["main", "west", "east"] {
      let fenced = hosts(of: name).filter { cluster.status(of: $0)?.isFenced == true }
      do {
        guard let lost = try LostWrites(at: fenced.map(cluster.address), survivor: survivor, from: page)
        else { continue }
        guard lost.gap == nil, !lost.mayHaveKeptWrites else { return nil }
        var isComplete = true
        try lost.forEachLine { line in
          let commands = JSONDocument(Bytes(line.utf8)).flatMap { JSONValue($0)?["commands"]?.elements } ?? []
          if commands.contains(where: { $0["is_incomplete"] != nil }) { isComplete = false }
          for call in commands.flatMap({ $0["calls"]?.elements ?? [] }) {
            let words = call["words"].flatMap([String].init(json:)) ?? []
            if words.count == 3, words[1] == "list", let write = Int(words[2]) { writes.insert(write) }
          }
        }
        guard isComplete else { return hasShortLog ? nil : writes }
      } catch {
        fail("a fenced site doesn't list its lost writes: \(name): \(error)")
      }
    }
    return writes
  }

  private func page(at address: String, after index: UInt64, includesShared: Bool) -> JSONValue? {
    guard let host = cluster.hosts.network.host(at: address) else { return nil }
    return ask("lost", site(of: host), #","after":\#(index),"shared":\#(includesShared)"#, at: host)?["data"]
  }
}
