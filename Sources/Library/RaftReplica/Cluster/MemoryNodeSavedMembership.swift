import RaftCore
import RaftTransport

/// The clusters that a memory node was in, and the addresses of the other members.
///
/// It never includes the node's identity, because the node has forgotten its votes.
package struct MemoryNodeSavedMembership: Hashable, Sendable {
  /// The clusters, and the addresses of all members.
  let former: FormerClusters
  /// Whether the node wasn't in a cluster before these. If so, none of them is known to have served requests.
  let isFresh: Bool

  /// Creates a note about a membership. Returns nil for a node that was alone, because no other node can have
  /// its data.
  init?(_ former: FormerClusters, isFresh: Bool) {
    guard former.members.count > 1 else { return nil }
    self.former = former
    self.isFresh = isFresh
  }

  private static let end = "# clusters:"
  private static let fresh = "none"
  /// The first words of files from version 0.2, which don't have that last line. The cluster's ID follows.
  private static let formerHead = "# Members of cluster "

  /// Returns the text of the file for the node at `own`.
  func text(for own: String) -> String {
    let others = former.members.filter { $0 != own }.map { "\($0)\n" }.joined()
    let names = former.ids.map(\.description) + (isFresh ? [Self.fresh] : [])
    return """
      # The other members of this node's cluster. Remove this file to have the node found a new cluster.
      \(others)\(Self.end) \(names.joined(separator: " "))

      """
  }

  /// Reads the text of a file. Returns nil if it is damaged.
  static func read(_ text: String, for own: String) -> Content? {
    guard text.hasSuffix("\n") else { return nil }
    let lines = text.split(separator: "\n")
    guard let first = lines.first, let last = lines.last else { return nil }
    var names: [Substring]
    if last.hasPrefix(end) {
      names = last.dropFirst(end.count).split(separator: " ")
    } else if first.hasPrefix(formerHead) {
      names = Array(first.dropFirst(formerHead.count).split(separator: " ").prefix(1))
    } else {
      return nil
    }
    let isFresh = names.last == fresh[...]
    if isFresh { names.removeLast() }
    let ids = names.compactMap(cluster)
    let others = lines.filter { !$0.hasPrefix("#") }.compactMap { try? Endpoint(String($0)).description }
    guard ids.count == names.count, (1...FormerClusters.idsMax).contains(ids.count),
      others.count == lines.count(where: { !$0.hasPrefix("#") }), others.count < Configuration.memberLimit
    else { return nil }
    return Content(
      note: MemoryNodeSavedMembership(FormerClusters(ids: ids, members: [own] + others), isFresh: isFresh))
  }

  /// The content of an intact file.
  struct Content {
    /// The note; nil if the node was alone.
    let note: MemoryNodeSavedMembership?
  }

  private static func cluster(_ name: Substring) -> ClusterID? {
    guard name.hasPrefix("c"), let number = UInt64(name.dropFirst(), radix: 36), number != 0 else {
      return nil
    }
    return ClusterID(number)
  }
}
