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
      (voters.contains { $0.store == .memory }, "use --store database"),
      (views.contains { $0.isSynced == false }, "leave out --no-sync"),
      (views.contains { $0.isEncrypted == false }, "give all nodes a --key"),
      (views.contains { $0.needsLogin == false }, "require a login"),
      (backup.map { $0.place == nil } ?? false, "schedule backups"),
    ]
    return items.filter(\.isOpen).map(\.text)
  }
}
