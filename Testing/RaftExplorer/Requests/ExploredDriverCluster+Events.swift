import RaftCore
import RaftReplica
import RaftStore
import RaftTransport

extension ExploredDriverCluster {
  /// Returns the nodes at which an event can happen now. Nil stands for the cluster as a whole.
  func targets(of event: RequestPlan.Event) -> [Int?] {
    switch event {
    case .write, .hastyWrite, .read, .longRead, .isolate, .freeze, .stallDisk, .restart:
      return Array(hosts.indices)
    case .release, .isolateAll, .heal, .wait: return [nil]
    case .loseFrame, .delayBatch, .copyBatch:
      guard case .frame(let frame, _, let to) = queue.first else { return [] }
      return event == .loseFrame || frame.header.kind == .batch ? [to] : []
    case .flood:
      guard let leader, !hosts[leader].isIsolated, queue.isEmpty else { return [] }
      return [leader]
    case .transfer, .remove, .addBack:
      guard let leader else { return [] }
      return hosts.indices.filter { node in
        var copy = hosts[leader].driver
        return (node != leader || event == .remove) && (try? Self.order(event, for: node, on: &copy)) != nil
      }
    }
  }

  /// Gives a leader an operator's order. Returns the tickets of the answers that will follow.
  private static func order(_ event: RequestPlan.Event, for node: Int, on leader: inout Driver)
    throws -> [UInt64]
  {
    let member = members[node]
    if event == .transfer {
      try leader.transferLeadership(to: member.id)
      return []
    }
    let change: ConfigurationChange = event == .remove ? .remove(member.id) : .addLearner(member)
    return [try leader.changeConfiguration([change], deadline: Ticks(.max))]
  }

  /// Lets an event happen at one of its ``targets(of:)``.
  mutating func perform(_ event: RequestPlan.Event, at target: Int?) throws {
    story.append("tick \(now), step \(steps): \(event.rawValue)\(target.map { " node \($0 + 1)" } ?? "")")
    let node = target ?? 0
    switch event {
    case .write, .hastyWrite: try write(at: node, isHasty: event == .hastyWrite)
    case .read, .longRead:
      let ticket = try turn(of: node) { $0.driver.submitRead(deadline: Ticks(.max)) }
      rules.begin(ticket, at: node)
      if event == .longRead { hosts[node].longReads.append(ticket) }
    case .flood:
      for _ in 0..<2 * options.logEntriesMax {
        try write(at: node)
        while !queue.isEmpty { try step() }
      }
    case .loseFrame: queue.removeFirst()
    case .delayBatch: delayed.append(queue.removeFirst())
    case .copyBatch: delayed += queue.prefix(1)
    case .release: (queue, delayed) = (delayed + queue, [])
    case .isolate, .isolateAll:
      for other in hosts.indices { hosts[other].isIsolated = target == nil || other == target }
    case .heal: for other in hosts.indices { hosts[other].isIsolated = false }
    case .freeze: (hosts[node].isIsolated, hosts[node].isClockStopped) = (true, true)
    case .stallDisk: hosts[node].isDiskStalled = true
    case .restart: try restart(node)
    case .transfer, .remove, .addBack:
      guard let leader else { break }
      if event == .remove { hosts[node].isRemoved = true }
      let tickets = try turn(of: leader) { try Self.order(event, for: node, on: &$0.driver) }
      hosts[leader].changes += tickets
    case .wait: break
    }
    (lastChange, horizon) = (now, now + event.ticks)
    try checkAnswers()
  }

  mutating func write(at node: Int, isHasty: Bool = false) throws {
    let (command, deadline) = (rules.nextNumber.encoded(), Ticks(isHasty ? now + 1 : .max))
    let ticket = try turn(of: node) {
      $0.driver.submit(.command, session: .none, operation: command, deadline: deadline)
    }
    let late: [ReplicaError.Reason] = isHasty ? [.deadline, .noLeader] : []
    rules.begin(ticket, at: node, excused: late.flatMap { [.notExecuted($0), .unknown($0)] })
  }

  /// Restarts a node from what is on its disk, which ends its other faults. Frames that it has sent still arrive.
  private mutating func restart(_ node: Int) throws {
    let store = hosts[node].store
    hosts[node] = Host(driver: try startDriver(node, from: store.recover() ?? founding), store: store)
    rules.abandon(at: node)
    queue.removeAll { step in
      switch step {
      case .frame(_, _, let to), .disk(let to), .view(let to, _, _): to == node
      }
    }
    for peer in hosts.indices {
      try turn(of: peer) { host in
        for trafficClass in TrafficClass.allCases where peer != node {
          host.driver.linkDown(Self.members[node].id, trafficClass)
          host.driver.linkUp(Self.members[node].id, trafficClass)
        }
      }
    }
  }
}
