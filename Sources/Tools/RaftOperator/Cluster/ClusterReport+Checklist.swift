import RaftServer
import RaftTransport

extension ClusterReport {
  /// The items of the manual's checklist for production that the cluster doesn't meet. They aren't problems, because a
  /// cache or a trial may do without them.
  var checklist: [String] {
    guard asked.clusterID != nil else { return [] }
    let hosts = voters.map { (try? Endpoint($0.address))?.host }
    let items: [(isOpen: Bool, text: String)] = [
      (voters.count < 3 || voters.count.isMultiple(of: 2), "run three or five voters"),
      (Set(hosts).count < hosts.count, "give each voter its own machine"),
      (voters.contains { $0.store == .memory }, "use --store log or database"),
      (views.contains { $0.isSynced == false }, "leave out --no-sync"),
      (views.contains { $0.isEncrypted == false }, "give all nodes a --key"),
      (views.contains { $0.needsLogin == false }, "require a login"),
      (backup.map { $0.place == nil } ?? false, "schedule backups"),
    ]
    return items.filter(\.isOpen).map(\.text)
  }

  /// Much advice restarts a node, or empties its directory. Counter-example to giving it without this note: the first of three
  /// memory nodes was started alone. It restarts as a new, empty cluster, which the others join when their turn comes.
  var notesOfPeers: [String] {
    let peers = Words.command("--peers", Set(newest.members.map(\.address)).sorted().joined(separator: ","))
    return views.filter { $0.lacksPeers == true }.map {
      "\($0.address) was started without peers, so it may form a second cluster if it "
        + "\($0.store == .memory ? "restarts" : "loses its directory"). Before its next start, add \(peers)."
    }
  }

  var notesOfPriorities: [String] {
    guard voters.contains(where: { $0.priority != nil }) else { return [] }
    let ranks = voters.map { "\($0.address) has \($0.priority ?? 0)" }.sorted()
    return ["The voter with the highest --priority is preferred as leader: \(Words.list(ranks))."]
  }
}
