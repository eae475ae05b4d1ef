import RaftKVClient
import RaftServer

/// Finds the first keys in which two nodes differ. It compares digests of ever smaller ranges, so no value
/// leaves a node.
struct NodeKeyDiff {
  /// One node's data as of a check. Stored keys are in hexadecimal.
  struct NodeData {
    let address: String
    /// Returns the `data` of the answer to a `verify` request, given its action and its record.
    let ask: (_ action: String, _ record: String) throws(NodeError) -> JSONValue
  }

  /// A key, or another part of the data, that differs.
  struct Difference: Hashable {
    var table: String
    /// The namespace and the key as a node reports them, or null.
    var namespace: JSONValue
    var key: JSONValue
    /// The address of the only node that has the record; nil if both have one.
    var onlyAt: String?
  }

  let one: NodeData
  let other: NodeData

  /// Returns up to `limit` differences, in the order in which they are stored.
  func differences(limit: Int) throws(NodeError) -> [Difference] {
    var (found, position) = ([Difference](), "")
    while found.count < limit, let (record, holders) = try firstRecord(from: position) {
      let owner = try holders[0].ask("owner", record)
      guard let table = owner["table"]?.string, let next = owner["next"]?.string, next > record else {
        throw .unreadable(holders[0].address)
      }
      position = next
      let difference = Difference(
        table: table, namespace: owner["namespace"] ?? .null, key: owner["key"] ?? .null,
        onlyAt: holders.count == 1 && table != "members" ? holders[0].address : nil)
      if !found.contains(where: difference.concernsKey(of:)) { found.append(difference) }
    }
    return found
  }

  /// Returns the first stored key that differs, and the nodes that have it.
  private func firstRecord(from start: String) throws(NodeError) -> (String, [NodeData])? {
    var position: String? = start
    while let lower = position {
      let blocks = (try page(of: one, "digest", lower), try page(of: other, "digest", lower))
      position = blocks.0.next
      guard blocks.0 != blocks.1 else { continue }
      // The difference is in these blocks, or is the first record after one of them.
      position = lower
      while let lower = position {
        let pages = (try page(of: one, "list", lower), try page(of: other, "list", lower))
        position = [pages.0.next, pages.1.next].compactMap { $0 }.min()
        if let found = firstRecord(in: pages, before: position) { return found }
      }
    }
    return nil
  }

  private func firstRecord(in pages: (RecordDigestPage, RecordDigestPage), before end: String?) -> (
    String, [NodeData]
  )? {
    let digests = [pages.0, pages.1].map { Dictionary(zip($0.keys, $0.digests)) { first, _ in first } }
    let record = (pages.0.keys + pages.1.keys).filter { digests[0][$0] != digests[1][$0] }.min()
    // Beyond the end of the shorter page, a record only seems to be missing.
    guard let record, end.map({ record < $0 }) ?? true else { return nil }
    return (record, zip([one, other], digests).filter { $1[record] != nil }.map(\.0))
  }

  private func page(of side: NodeData, _ action: String, _ lower: String) throws(NodeError)
    -> RecordDigestPage
  {
    guard let page = RecordDigestPage(json: try side.ask(action, lower)), !page.digest.isEmpty,
      page.next.map({ $0 > lower }) ?? true
    else { throw .unreadable(side.address) }
    return page
  }
}

extension NodeKeyDiff.Difference {
  /// The longest name that is shown whole, in characters.
  private static let nameMax = 200

  /// Whether both are about the same key. Its value, its expiry and its members are stored apart.
  fileprivate func concernsKey(of other: Self) -> Bool {
    namespace != .null && key != .null && (namespace, key) == (other.namespace, other.key)
  }

  /// The difference in words. Names are JSON text, so that control characters don't reach a terminal.
  var text: String {
    func quoted(_ name: JSONValue) -> String {
      let text = name.legibleText
      return text.count > Self.nameMax ? text.prefix(Self.nameMax) + "…" : text
    }
    let subject =
      switch (namespace, key) {
      case (.null, .null): "a record of the table \(table)"
      case (.null, _): "\(quoted(key)) among the \(table)"
      case (_, .null) where table == "keyCounts": "the number of keys in namespace \(quoted(namespace))"
      case (_, .null): "the remains of a deleted key in namespace \(quoted(namespace))"
      case _ where table == "namespaceCode":
        "\(quoted(key)) among the functions and scripts of namespace \(quoted(namespace))"
      default: "key \(quoted(key)) in namespace \(quoted(namespace))"
      }
    return subject + (onlyAt.map { ": only at \($0)" } ?? "")
  }

  var json: JSONValue { JSONValue(["table": table, "namespace": namespace, "key": key, "only_at": onlyAt]) }
}
