import RaftCore
import RaftKVMachine
import RaftServer

/// Finds harm by acting as a client of every node, and by looking at the machines. It reads no list of problems.
final class ClientImpactProbe {
  private let cluster: SimulatedCluster
  private let plan: OperationalFaultPlan
  private var lastNumber = 0
  /// The members that every read of the set `ledger` must have.
  private var acknowledged: [Reply] = []

  init(_ plan: OperationalFaultPlan, of cluster: SimulatedCluster) {
    (self.plan, self.cluster) = (plan, cluster)
  }

  /// Returns whether a node acknowledges a write in time.
  @discardableResult
  func write(at host: Int) -> Bool {
    lastNumber += 1
    let member = "w\(lastNumber)"
    guard cluster.call("SADD", "ledger", member, at: host, within: plan.replyTime) == .integer(1) else {
      return false
    }
    acknowledged.append(.bulk(Bytes(member.utf8)))
    return true
  }

  /// Checks that each of some nodes, which are a connected majority, acknowledges a write.
  func requireProgress(at hosts: [Int]) {
    var left = hosts
    let isServed = cluster.wait(atMost: plan.electionTime) {
      left.removeAll(where: write)
      return left.isEmpty
    }
    if !isServed { cluster.timeline.fail("a connected majority makes no progress: no write at \(left)") }
  }

  /// Stops expecting the writes so far, because the operator has chosen between two histories.
  func forgetWrites() { acknowledged = [] }

  func findHarms() -> [ClientImpact] {
    var harms: [ClientImpact] = []
    let writing = cluster.running.filter(write)
    for host in cluster.machines.indices {
      guard writing.contains(host),
        case .array(let members)? = cluster.call("SMEMBERS", "ledger", at: host, within: plan.replyTime)
      else {
        harms.append(cluster.running.contains(host) ? .unserved(host) : .down(host))
        continue
      }
      if !acknowledged.allSatisfy(members.contains), !harms.contains(.missingWrites) {
        harms.append(.missingWrites)
      }
      if !votes(host) { harms.append(.noVote(host)) }
    }
    let errors = cluster.running.map { cluster.machines[$0].calendarErrorMilliseconds }
    if errors.min() != errors.max() { harms.append(.clocksDiffer) }
    if let host = writing.first, isTimeWrong(at: host) { harms.append(.wrongTime) }
    return harms
  }

  /// The harms of the disks and the network, which make every write slow.
  var slowness: [ClientImpact] {
    (cluster.machines.contains { $0.syncMilliseconds >= 400 } ? [.slowDisks] : [])
      + (plan.farHosts.contains { $0 == cluster.leader } ? [.farLeader] : [])
  }

  private func votes(_ host: Int) -> Bool {
    guard let leader = cluster.leader.flatMap(cluster.status) else { return true }
    return leader.members.contains { $0.isVoter && $0.id == cluster.status(of: host)?.id }
  }

  private func isTimeWrong(at host: Int) -> Bool {
    let expiry = cluster.now + 3_600_000
    guard cluster.call("SET", "lock", "1", "PXAT", "\(expiry)", at: host, within: plan.replyTime) == .ok,
      case .integer(let left)? = cluster.call("PTTL", "lock", at: host, within: plan.replyTime)
    else { return false }
    return abs(cluster.now + Int(left) - expiry) > 120_000
  }
}
