import RaftCore

/// Checks the assumptions that shortcuts make about the cores. The search exists to judge the cores, so it
/// can't take these assumptions on trust. The audit tests every node that the search has met with every
/// packet, whether or not the two ever met.
struct StateSpaceReductionAudit {
  private typealias NodeStep = NodeTransitionTable.NodeStep

  /// A node whose last writes became durable early, and the same node with slower writes.
  private struct SlowNode {
    var fast: UInt32
    var slow: ExploredNode
  }

  private struct SlowNodeKey: Hashable {
    var fast: UInt32
    var slow: [UInt8]
  }

  private let table: NodeTransitionTable
  private let plan: ExplorationPlan
  private var slowNodes: [SlowNode] = []

  init(_ table: NodeTransitionTable) {
    self.table = table
    plan = table.plan
  }

  /// Returns the shortcuts whose assumptions don't hold. They may have hidden something.
  mutating func refuted() -> Set<StateSpaceReduction> {
    var refuted: Set<StateSpaceReduction> = []
    if plan.shortcuts.contains(.earlySync), !leadersRelyOnAcknowledgements() || !slowNodesFollow() {
      refuted.insert(.earlySync)
      slowNodes = []
    }
    if plan.shortcuts.contains(.inertPackets), !inertPacketsHaveNoEffect() { refuted.insert(.inertPackets) }
    for shortcut in [StateSpaceReduction.refusals, .bareTerms] where plan.shortcuts.contains(shortcut) {
      if !withheldPacketsOnlyDemote(by: shortcut) { refuted.insert(shortcut) }
    }
    return refuted
  }

  // MARK: - Slow writes

  /// Whether nodes with slower writes do the same as nodes whose writes are durable at once, only later.
  ///
  /// The audit starts with each node whose write became durable early, and follows its slow counterpart
  /// alongside it. After every step, the slow node must stay silent. Once it has written, it must equal the
  /// fast node, or the fast node as if the step had been lost. It must not have sent more than the fast node.
  private mutating func slowNodesFollow() -> Bool {
    var steps: [UInt32: [NodeStep]] = [:]
    for step in table.outcomes.keys { steps[step.node, default: []].append(step) }
    var known: Set<SlowNodeKey> = []
    for (step, outcome) in table.outcomes {
      var slow = table.nodes[Int(step.node)]
      let effects = table.perform(step, on: &slow)
      guard table.mayHurry(slow, effects) else { continue }
      add(SlowNode(fast: outcome.node, slow: slow), to: &known)
    }
    var position = 0
    while position < slowNodes.count {
      let pair = slowNodes[position]
      position += 1
      for step in steps[pair.fast, default: []] where step.kind != .crash && !isUnasked(step, by: pair.slow) {
        guard follow(pair, step, &known) else { return false }
      }
    }
    return true
  }

  private mutating func add(_ pair: SlowNode, to known: inout Set<SlowNodeKey>) {
    if known.insert(SlowNodeKey(fast: pair.fast, slow: pair.slow.key)).inserted { slowNodes.append(pair) }
  }

  /// Whether the step can only result from something the slow node hasn't sent yet. The node neither asks for
  /// votes nor acknowledges anything before it has written.
  private func isUnasked(_ step: NodeStep, by node: ExploredNode) -> Bool {
    guard step.kind == .deliver else { return false }
    let message = table.packets[Int(step.detail)].message
    return switch message.body {
    case .requestVoteReply(let reply): reply.campaignTerm > node.disk.hardState.term
    case .commitNotice(let index):
      message.term > node.disk.hardState.term || index.rawValue > UInt64(node.durableCount)
    default: false
    }
  }

  /// Whether leaders rely only on acknowledgements, and send commit notices only to nodes that have
  /// acknowledged the entries.
  private func leadersRelyOnAcknowledgements() -> Bool {
    table.outcomes.allSatisfy { step, outcome in
      let after = table.nodes[Int(outcome.node)].core
      guard after.isLeader else { return true }
      let before = table.nodes[Int(step.node)].core
      for peer in after.status.peers where peer.matchIndex > .zero {
        if before.isLeader,
          before.status.peers.contains(where: { $0.id == peer.id && $0.matchIndex >= peer.matchIndex })
        {
          continue
        }
        guard step.kind == .deliver, case let message = table.packets[Int(step.detail)].message,
          case .appendEntriesReply(.accepted(let match)) = message.body, message.from == peer.id,
          match >= peer.matchIndex
        else { return false }
      }
      return table.packets(sentIn: outcome).allSatisfy { packet in
        guard case .commitNotice(let index) = packet.message.body else { return true }
        return after.status.peers.contains { $0.id == packet.message.to && $0.matchIndex >= index }
      }
    }
  }

  private mutating func follow(_ pair: SlowNode, _ step: NodeStep, _ known: inout Set<SlowNodeKey>) -> Bool {
    guard let outcome = table.outcomes[step] else { return true }
    var slow = pair.slow
    var words = table.perform(step, on: &slow)
    guard step.kind == .sync || table.isSilent(words, of: slow) else { return false }
    let end = Self.written(slow, &words, plan)
    guard words.failure == nil else { return false }
    // The minimum that the fast node has sent beyond the slow one.
    var said = ExploredNode.Effects()
    _ = Self.written(pair.slow, &said, plan)
    let before = table.nodes[Int(step.node)]
    var fast = before
    var saidNow = table.perform(step, on: &fast)
    fast = Self.written(fast, &saidNow, plan)
    let next: UInt32
    if end.key == fast.key, says(words.packets, noMoreThan: said.packets + saidNow.packets) {
      next = outcome.node
    } else {
      guard end.key == Self.written(before, &said, plan).key, says(words.packets, noMoreThan: said.packets)
      else { return false }
      next = step.node
    }
    if slow.core.hasUnsavedChanges { add(SlowNode(fast: next, slow: slow), to: &known) }
    return true
  }

  /// Returns the node after it has written everything. The messages it then sends go into `effects`.
  private static func written(
    _ node: ExploredNode, _ effects: inout ExploredNode.Effects, _ plan: ExplorationPlan
  ) -> ExploredNode {
    var node = node
    node.sync(plan.fault, into: &effects)
    return node
  }

  private func says(_ words: [ExploredMessage], noMoreThan others: [ExploredMessage]) -> Bool {
    let (words, others) = (worthSending(words), worthSending(others))
    return words.inOrder.isSubsequence(of: others.inOrder) && words.strays.allSatisfy(others.strays.contains)
  }

  private func worthSending(_ packets: [ExploredMessage]) -> (inOrder: [[UInt8]], strays: [[UInt8]]) {
    let packets = packets.filter { table.isWorthSending($0.message) }
    return (
      packets.filter { !table.mayBeOvertaken($0.message) }.map(\.key),
      packets.filter { table.mayBeOvertaken($0.message) }.map(\.key)
    )
  }

  // MARK: - Inert packets

  /// Whether inert packets have no effect. This must hold for the node where a packet is inert, for all later
  /// states of that node, and for both with slower writes.
  private func inertPacketsHaveNoEffect() -> Bool {
    let packetsByNode = Dictionary(grouping: table.packets.indices.map { UInt32($0) }) {
      table.packets[Int($0)].message.to
    }
    let ignored = inertPackets(packetsByNode)
    return table.nodes.indices.allSatisfy { haveNoEffect(ignored[$0], on: table.nodes[$0]) }
      && slowNodes.allSatisfy { haveNoEffect(ignored[Int($0.fast)], on: $0.slow) }
  }

  /// Returns the packets that are inert at each node, or were inert at an earlier state of it.
  private func inertPackets(_ packetsByNode: [NodeID: [UInt32]]) -> [Set<UInt32>] {
    var inert = table.nodes.indices.map { number in
      let packets = packetsByNode[table.nodes[number].core.id, default: []]
      return Set(packets.filter { table.isInert($0, at: UInt32(number)) })
    }
    var successors = [[UInt32]](repeating: [], count: table.nodes.count)
    for (step, outcome) in table.outcomes where step.node != outcome.node {
      successors[Int(step.node)].append(outcome.node)
    }
    var pending = table.nodes.indices.map { UInt32($0) }
    while let node = pending.popLast() {
      for next in successors[Int(node)] where !inert[Int(node)].isSubset(of: inert[Int(next)]) {
        inert[Int(next)].formUnion(inert[Int(node)])
        pending.append(next)
      }
    }
    return inert
  }

  private func haveNoEffect(_ packets: Set<UInt32>, on node: ExploredNode) -> Bool {
    var said = ExploredNode.Effects()
    let (key, end) = (node.key, Self.written(node, &said, plan).key)
    return packets.allSatisfy { number in
      let packet = table.packets[Int(number)]
      var (after, words) = (node, ExploredNode.Effects())
      after.deliver(packet, into: &words)
      if words.isEmpty, after.key == key { return true }
      guard after.disk == node.disk, words.reads.isEmpty else { return false }
      // Once the node has written, it may send a rejection in place of another message, as if that message
      // had been lost.
      after = Self.written(after, &words, plan)
      words.packets.removeAll { $0.message.repeatsVote(for: packet.message) }
      return after.key == end && words.failure == said.failure && words.reads.count == said.reads.count
        && says(words.packets, noMoreThan: said.packets)
    }
  }

  // MARK: - Withheld packets

  /// Whether the packets withheld by a shortcut can't do more than turn their receivers into followers.
  private func withheldPacketsOnlyDemote(by shortcut: StateSpaceReduction) -> Bool {
    let packets = table.withheld.map { table.packets[Int($0)] }
    let packetsByNode = Dictionary(
      grouping: packets.filter { table.shortcut(withholding: $0.message) == shortcut }, by: \.message.to)
    return (table.nodes + slowNodes.map(\.slow)).allSatisfy { node in
      onlyDemote(packetsByNode[node.core.id, default: []], node, countMax: plan.nodes)
    }
  }

  private func onlyDemote(_ packets: [ExploredMessage], _ node: ExploredNode, countMax: Int) -> Bool {
    let key = node.key
    return packets.allSatisfy { packet in
      var effects = ExploredNode.Effects()
      var after = node
      after.deliver(packet, into: &effects)
      guard effects.failure == nil, effects.reads.allSatisfy({ $0.readIndex == nil }),
        effects.packets.allSatisfy({ !table.isWorthSending($0.message) })
      else { return false }
      if after.key == key { return true }
      guard after.isDemoted(from: node, by: packet.message) else { return false }
      // A node that still hopes for votes may receive more rejections.
      return after.isFollower || countMax <= 1 || onlyDemote(packets, after, countMax: countMax - 1)
    }
  }
}

extension ExploredNode.Effects {
  fileprivate var isEmpty: Bool { packets.isEmpty && reads.isEmpty && failure == nil }
}

extension ExploredNode {
  /// The number of log entries on disk.
  fileprivate var durableCount: Int {
    let log = core.entries(after: .zero, through: core.lastEntry.index) ?? []
    return zip(log, disk.entries).prefix { CompactLogEntry($0) == CompactLogEntry($1) }.count
  }

  /// Whether the node differs from `before` only in having fewer chances to lead, or in having entered the
  /// message's term.
  fileprivate func isDemoted(from before: ExploredNode, by message: Message) -> Bool {
    let isLater = message.term > before.core.term
    // A held message may have been waiting for a leader's own write. The content of the log is unchanged.
    return (isFollower || !isLater && core.role == .candidate && before.core.role == .candidate)
      && core.term == max(message.term, before.core.term)
      && hardState.votedFor == (isLater ? nil : before.hardState.votedFor)
      && core.commitIndex == before.core.commitIndex && core.lastEntry == before.core.lastEntry
      && disk == before.disk
  }
}

extension Message {
  /// Whether this message repeats the vote that `request` asks for.
  fileprivate func repeatsVote(for request: Message) -> Bool {
    guard case .requestVoteReply(let reply) = body, case .requestVote = request.body else { return false }
    return reply.isGranted && to == request.from && term == request.term
  }
}

extension Array where Element: Equatable {
  fileprivate func isSubsequence(of other: Self) -> Bool {
    var rest = self[...]
    for element in other where element == rest.first { rest.removeFirst() }
    return rest.isEmpty
  }
}
