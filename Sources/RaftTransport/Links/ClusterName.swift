import RaftCore

/// The rules for the name that an operator may give to a cluster.
package enum ClusterName {
  package static let bytesMax = 64
  /// The valid names, for messages.
  package static let rule = "1 to \(bytesMax) ASCII letters, digits, dots, hyphens or underscores"

  package static func isValid(_ name: String) -> Bool {
    (1...bytesMax).contains(name.utf8.count)
      && name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || ".-_".contains($0)) }
  }

  /// Reads the field of a handshake. It is empty if a node without a name has further fields.
  static func read(from reader: inout ByteReader) throws(MalformedBytes) -> String? {
    let start = reader.offset
    let name = try reader.readString()
    guard name.isEmpty || isValid(name) else {
      throw MalformedBytes("the name of a cluster must be \(rule)", offset: start)
    }
    return name.isEmpty ? nil : name
  }
}

extension LocalIdentity {
  /// Returns the reason why the names of their clusters keep a new node and its peer apart; nil if they don't.
  ///
  /// Members know each other by the cluster's ID, so a rolling restart can add a name. An in-memory node comes back from
  /// that restart as a new one, and counts as a member of the cluster that it remembers.
  func refusalByName(of other: LocalIdentity) -> Refusal? {
    guard clusterName != other.clusterName, cluster == nil || other.cluster == nil else { return nil }
    if clusterName == nil || other.clusterName == nil, remembers(other) || other.remembers(self) {
      return nil
    }
    // The code `wrongCluster` would make a healthy cluster report a split brain.
    return Refusal(
      .incompatibleVersion,
      "\(other.address) has \(other.nameInWords), and \(address) has \(nameInWords): check the addresses of the peers, "
        + "or give both the same name")
  }

  private func remembers(_ member: LocalIdentity) -> Bool {
    member.cluster.map { former?.ids.contains($0) == true } ?? false
  }

  private var nameInWords: String { clusterName.map { "the cluster name '\($0)'" } ?? "no cluster name" }
}
