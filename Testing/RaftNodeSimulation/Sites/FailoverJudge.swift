import RaftCore
import RaftServer

/// Compares what clients were told during a disaster with the data that is left.
struct FailoverJudge {
  let world: DisasterWorld

  private var workload: SiteWorkload { world.workload }

  /// Returns the number of acknowledged writes that are lost.
  func judge(listed: Set<Int>?) -> Int {
    guard let list = world.readList(at: 0) else { return 0 }
    let kept = Set(list)
    checkPrefix(list, kept)
    let lost = workload.successes.filter { $0.write.map(kept.contains) == false }
    if let write = lost.first(where: { world.fork == nil || $0.cluster != workload.firstCluster }) {
      world.fail("the surviving cluster has lost a write that it has acknowledged: \(write)")
    }
    if let listed, let write = lost.first(where: { $0.write.map(listed.contains) == false }) {
      world.fail("a lost write isn't listed: \(write)")
    }
    if let listed, let write = list.first(where: listed.contains) {
      world.fail("a kept write is listed as lost: \(write)")
    }
    if let limit = world.plan.lagMillisecondsMax { checkLimit(limit, lost) }
    return lost.count
  }

  /// Behind the first write that the new cluster lacks, it has no other one of the old cluster.
  private func checkPrefix(_ list: [Int], _ kept: Set<Int>) {
    let history = workload.firstHistory.sorted { $0.key < $1.key }
    let rest = history.drop { $0.key < list.count && list[$0.key] == $0.value }
    if let write = rest.first(where: { kept.contains($0.value) }) {
      world.fail("the new state is no prefix of the old log: write \(write.value)")
    }
  }

  private func checkLimit(_ limit: Int, _ lost: [SiteWorkload.Success]) {
    let (old, new) = (
      workload.successes.filter { $0.cluster == workload.firstCluster },
      workload.successes.filter { $0.cluster != workload.firstCluster }
    )
    if let first = new.map(\.ended).min(), let late = old.first(where: { $0.began > first }) {
      world.fail("both sites serve in spite of max-lag: node \(late.host), for \(late.began - first) ms")
    }
    if let first = lost.map(\.ended).min(), let last = lost.map(\.began).max(), last - first > limit {
      world.fail("a failover loses more than max-lag: \(last - first) ms")
    }
  }
}
