import RaftCore

extension ClusterView {
  init(_ status: NodeStatus) {
    self.init()
    (address, leader, term) = (status.address, status.leaderAddress, status.term)
    (cluster, activeSite) = (status.clusterID?.description, status.activeSite)
    replaced = status.isStranded ? [] : status.fork?.formerClusters.map(\.description) ?? []
    members = status.members.map { Node(address: $0.address, site: $0.site, isReachable: $0.isReachable) }
  }
}
