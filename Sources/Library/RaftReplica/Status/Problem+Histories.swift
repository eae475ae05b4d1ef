import RaftCore

// The words for second histories, clusters and identities.

extension Problem {
  /// The problem and its advice, for a log.
  var line: String {
    [what, advice, commands.joined(separator: "; ")].filter { !$0.isEmpty }.joined(separator: " ")
  }

  package static func staleSnapshotCommand(at address: String) -> String {
    TextFormatting.command("raftnode", "snapshot", "save", "rescued.snapshot", "--stale", "--ip", address)
  }

  /// - Parameters:
  ///   - store: The node's store; nil if it is no member any more.
  ///   - contact: A node with the other history.
  static func stoppedForConflict(_ address: String, near index: LogIndex, store: StoreKind?, contact: String?)
    -> Problem
  {
    let replace = contact.flatMap {
      store == .durable
        ? TextFormatting.command("raftnode", "member", "replace", address, address, "--ip", $0) : nil
    }
    let revival =
      store == .memory
      ? "snapshot restore with the saved file" : "recover --force-new-cluster --volume DIR on its directory"
    return Problem(
      .conflictingHistory, at: address,
      "\(address) has stopped serving, and keeps its data: from about entry \(index) on, the other voters have committed "
        + "different entries, so it may hold the only copy of acknowledged writes.",
      advice:
        "A member was probably started from an old copy of its directory. Save the data of both sides, and choose one. To keep "
        + "that of \(address), stop all nodes, run raftnode \(revival), and start the others with empty directories. To keep "
        + "that of the others, stop \(address), move its directory aside, start it again, and replace it if it is still a member:",
      commands: [staleSnapshotCommand(at: address), replace].compactMap { $0 })
  }

  static func openConflict(of address: String, with others: [String], near index: LogIndex) -> Problem {
    Problem(
      .conflictingHistory, at: nil,
      "From about entry \(index) on, \(address) has committed different entries than \(TextFormatting.list(others)), so they ignore each other.",
      advice:
        "Keep all directories, and start and connect all members: those in the minority then stop serving. If no side has a "
        + "majority, stop all nodes, run raftnode recover --force-new-cluster --volume DIR on the one whose data you keep, and start the others "
        + "with empty directories.")
  }

  static let wayToOneCluster =
    "Choose the cluster whose data you keep, and save what you need of the others with raftnode snapshot save --stale. Stop "
    + "all nodes of the others, and move their directories aside. Then start them again with a node of the kept cluster in "
    + "--peers. Admit each with raftnode member add. If the clusters are meant to be separate, correct --peers instead."

  /// - Parameters:
  ///   - members: Those of the addresses at which this cluster has a durable member.
  ///   - isServing: Whether the node at `address` goes on serving.
  static func secondCluster(at others: [String], besides address: String, members: [String], isServing: Bool)
    -> Problem
  {
    Problem(
      .secondCluster, at: nil,
      "\(TextFormatting.list(others)) \(others.count == 1 ? "is" : "are") not in the cluster of \(address), although one side has the "
        + "other as a peer: each cluster has its own data and locks, as after nodes were first started alone, or recovered."
        + (isServing
          ? "" : " As the only member of its cluster, \(address) refuses requests until that is resolved."),
      advice: wayToOneCluster + (members.isEmpty ? "" : " To keep the cluster of \(address), finally run:"),
      commands: members.map {
        TextFormatting.command("raftnode", "member", "replace", $0, $0, "--ip", address)
      })
  }

  static func duplicate(at address: String, of original: String) -> Problem {
    Problem(
      .duplicateIdentity, at: address,
      "A second process, at \(address), runs as the member \(original), from a copy of its directory. Together, they can vote "
        + "twice and lose writes.",
      advice:
        "Stop it for good. To make it a node of its own, start it with an empty --volume and an --ip of its own."
    )
  }
}

extension NodeStatus {
  /// Whether the node has stopped serving, because its history conflicts with that of the other voters.
  package var isStoppedForConflict: Bool {
    problems.contains { $0.kind == .conflictingHistory && $0.node == address }
  }
}
