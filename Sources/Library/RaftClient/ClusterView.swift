import RaftCore

/// The part of a node's status by which a client chooses among the nodes.
package struct ClusterView: ByteCodable, Equatable {
  package struct Node: Equatable, Sendable {
    let address: String
    let site: String
    let isReachable: Bool

    package init(address: String, site: String, isReachable: Bool) {
      (self.address, self.site, self.isReachable) = (address, site, isReachable)
    }
  }

  /// The address of the node that has this view.
  package var address = ""
  package var leader: String?
  package var term = Term.zero
  package var cluster: String?
  /// The clusters that this one has replaced by failovers.
  package var replaced: [String] = []
  package var activeSite = Member.defaultSite
  package var members: [Node] = []

  package init() {}

  package func encode(into writer: inout ByteWriter) {
    for text in [address, leader ?? "", cluster ?? "", activeSite] { writer.write(text) }
    writer.write(term.rawValue)
    writer.write(texts: replaced)
    writer.write(UInt32(members.count))
    for member in members {
      writer.write(member.address)
      writer.write(member.site)
      writer.write(member.isReachable)
    }
  }

  package init(from reader: inout ByteReader) throws(MalformedBytes) {
    address = try reader.readString()
    (leader, cluster) = (try reader.readOptionalText(), try reader.readOptionalText())
    activeSite = try reader.readString()
    term = Term(try reader.readUInt64())
    replaced = try reader.readTexts()
    for _ in 0..<(try reader.readCount(elementBytes: 9)) {
      members.append(
        Node(
          address: try reader.readString(), site: try reader.readString(), isReachable: try reader.readBool())
      )
    }
  }
}
