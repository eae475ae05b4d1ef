import RaftCore

/// Every observed combination of a node's state and the packets in transit to it, with all steps from there.
/// Each is computed only once.
///
/// A step changes one node and sends packets. A state of the small world is therefore a handful of numbers,
/// the site number of each node. The same sites recur in millions of states, but a core has to run each of
/// their steps only once. Sites are compared by their full content, not by a hash.
struct NodeTransitionTable {
  /// The kind of a step.
  enum Kind: UInt8 {
    case deliver, double, delay, lose, sync, crash, timeOut, propose, read, change
  }

  /// A possible step at a site.
  struct Transition {
    var kind: Kind
    /// The number of the read or change. The step is possible only while this many are left.
    var number: UInt8 = 0
    /// The packet that is delivered, delayed or lost.
    var packet: UInt32 = 0
    /// The site after the step.
    var site: UInt32
    /// The packets sent, as the number of a list; 0 for none.
    var sent: UInt32 = 0
    /// The reads answered, as the number of a list; 0 for none.
    var answers: UInt32 = 0
    /// The failure, as the number of a text; 0 for none.
    var failure: UInt32 = 0
  }

  /// The part of a node's state that is visible to an observer.
  struct ObservableState {
    var id: NodeID
    var term: Term
    var leads: Bool
    /// A leader's whole log, or the committed part of any other node's log.
    var log: [CompactLogEntry]
    var committed: Int
  }

  /// A step of a node, independent of the packets at its site.
  struct NodeStep: Hashable {
    var node: UInt32
    var kind: Kind
    var detail: UInt32
  }

  /// The node's state after a step, and the messages it sends.
  struct Outcome {
    var node: UInt32
    var sent: UInt32
    var answers: UInt32
    var failure: UInt32
  }

  private struct Site {
    var node: UInt32
    var inbox: UInt32
    var face: UInt32
    var firstMove = 0
    /// The number of moves, or -1 before they are computed.
    var moveCount = -1
  }

  let plan: ExplorationPlan
  private(set) var nodes: [ExploredNode] = []
  private(set) var faces: [ObservableState] = []
  private(set) var packets: [ExploredMessage] = []
  private(set) var moves: [Transition] = []
  private(set) var answers: [[ReadOutcome]] = [[]]
  private(set) var failures: [String] = [""]
  /// The packets that shortcuts have withheld.
  private(set) var withheld: Set<UInt32> = []
  private(set) var outcomes: [NodeStep: Outcome] = [:]

  private var sites: [Site] = []
  private var inboxes: [InFlightPacketQueue] = []
  private var faceOfNode: [UInt32] = []
  private var logs: [[CompactLogEntry]] = []
  private var logOfNode: [UInt32] = []
  private var sentLists: [[UInt32]] = [[]]

  private var nodeNumbers: [[UInt8]: UInt32] = [:]
  private var faceNumbers: [[UInt8]: UInt32] = [:]
  private var logNumbers: [[CompactLogEntry]: UInt32] = [:]
  private var packetNumbers: [[UInt8]: UInt32] = [:]
  private var inboxNumbers: [InFlightPacketQueue: UInt32] = [:]
  private var sentNumbers: [[UInt32]: UInt32] = [[]: 0]
  private var siteNumbers = IntegerHashTable()
  private var additions = IntegerHashTable()

  init(_ plan: ExplorationPlan) { self.plan = plan }

  // MARK: - Sites

  func node(at site: UInt32) -> UInt32 { sites[Int(site)].node }

  /// Returns the observable state at a site.
  func face(at site: UInt32) -> UInt32 { sites[Int(site)].face }

  /// Returns the number of the log at a site, for ``disagreement(_:_:)``.
  func log(at site: UInt32) -> UInt32 { logOfNode[Int(node(at: site))] }

  /// Returns the last index at which two logs hold the same entry although they differ before it (thesis fig.
  /// 3.2, log matching).
  func disagreement(_ one: UInt32, _ other: UInt32) -> LogIndex? {
    let pairs = zip(logs[Int(one)], logs[Int(other)])
    guard let last = Array(pairs).last(where: { $0.0.id == $0.1.id }) else { return nil }
    return pairs.prefix(Int(last.0.id.index.rawValue)).allSatisfy { $0.0 == $0.1 } ? nil : last.0.id.index
  }

  /// Adds sent packets to the receivers' sites in `state`, which begins with the site of each node, ordered
  /// by id.
  mutating func send(_ list: UInt32, in state: inout [UInt32]) {
    for packet in sentLists[Int(list)] {
      let place = Int(packets[Int(packet)].message.to.rawValue) - 1
      state[place] = site(state[place], adding: packet)
    }
  }

  /// Returns the packets that a node sends in a step.
  func packets(sentIn outcome: Outcome) -> [ExploredMessage] {
    sentLists[Int(outcome.sent)].map { packets[Int($0)] }
  }

  // MARK: - Numbering

  /// Returns the site of a node without packets in transit to it.
  mutating func site(of node: ExploredNode) -> UInt32 {
    let number = number(of: node)
    return site(node: number, inbox: InFlightPacketQueue())
  }

  private mutating func number(of node: ExploredNode) -> UInt32 {
    let key = node.key
    if let known = nodeNumbers[key] { return known }
    let number = UInt32(nodes.count)
    nodeNumbers[key] = number
    nodes.append(node)
    faceOfNode.append(face(of: node.core))
    logOfNode.append(log(of: node.core))
    return number
  }

  private mutating func face(of core: RaftNode<UInt8>) -> UInt32 {
    let end = core.isLeader ? core.lastEntry.index : core.commitIndex
    let log = (core.entries(after: .zero, through: end) ?? []).map(CompactLogEntry.init)
    var bytes = EncodedStateKey()
    for number in [core.id.rawValue, core.term.rawValue, core.isLeader ? 1 : 0, core.commitIndex.rawValue] {
      bytes.add(number)
    }
    for mark in log { bytes.add(mark) }
    if let known = faceNumbers[bytes.bytes] { return known }
    let number = UInt32(faces.count)
    faceNumbers[bytes.bytes] = number
    let committed = Int(core.commitIndex.rawValue)
    faces.append(
      ObservableState(id: core.id, term: core.term, leads: core.isLeader, log: log, committed: committed))
    return number
  }

  private mutating func log(of core: RaftNode<UInt8>) -> UInt32 {
    let log = (core.entries(after: .zero, through: core.lastEntry.index) ?? []).map(CompactLogEntry.init)
    if let known = logNumbers[log] { return known }
    logNumbers[log] = UInt32(logs.count)
    logs.append(log)
    return UInt32(logs.count - 1)
  }

  private mutating func number(of packet: ExploredMessage) -> UInt32 {
    let key = packet.key
    if let known = packetNumbers[key] { return known }
    let number = UInt32(packets.count)
    packetNumbers[key] = number
    packets.append(packet)
    return number
  }

  private mutating func site(node: UInt32, inbox: InFlightPacketQueue) -> UInt32 {
    let inbox = inbox.without { isInert($0, at: node) }
    let inboxNumber = inboxNumbers[inbox] ?? UInt32(inboxes.count)
    if inboxNumber == inboxes.count {
      inboxNumbers[inbox] = inboxNumber
      inboxes.append(inbox)
    }
    let next = UInt32(sites.count)
    let number = siteNumbers.value(for: UInt64(node) << 32 | UInt64(inboxNumber), orInsert: next)
    if number == next { sites.append(Site(node: node, inbox: inboxNumber, face: faceOfNode[Int(node)])) }
    return number
  }

  private mutating func site(_ site: UInt32, adding packet: UInt32) -> UInt32 {
    let key = UInt64(site) << 32 | UInt64(packet)
    if let known = additions.value(for: key) { return known }
    var inbox = inboxes[Int(sites[Int(site)].inbox)]
    if plan.keepsOrder, !mayBeOvertaken(packets[Int(packet)].message) {
      inbox.append(packet, from: packets[Int(packet)].message.from)
    } else {
      inbox.addStray(packet)
    }
    let result = self.site(node: node(at: site), inbox: inbox)
    additions.insert(result, for: key)
    return result
  }

  // MARK: - Steps

  /// Returns the range of ``moves`` that are possible at a site.
  mutating func moves(of site: UInt32) -> Range<Int> {
    if sites[Int(site)].moveCount < 0 {
      let found = findMoves(of: site)
      sites[Int(site)].firstMove = moves.count
      sites[Int(site)].moveCount = found.count
      moves += found
    }
    let first = sites[Int(site)].firstMove
    return first..<(first + sites[Int(site)].moveCount)
  }

  private mutating func findMoves(of site: UInt32) -> [Transition] {
    var found: [Transition] = []
    let node = node(at: site)
    let inbox = inboxes[Int(sites[Int(site)].inbox)]
    for delivery in inbox.deliveries {
      add(.deliver, node, delivery.packet, leaving: delivery.rest, to: &found)
      if plan.doubles > 0 {
        var rest = delivery.rest
        rest.addStray(delivery.packet)
        add(.double, node, delivery.packet, leaving: rest, to: &found)
      }
      if !plan.shortcuts.contains(.lossByDelay) {
        let site = self.site(node: node, inbox: delivery.rest)
        found.append(Transition(kind: .lose, packet: delivery.packet, site: site))
      }
    }
    if plan.delays > 0 {
      for delay in inbox.delays {
        found.append(
          Transition(kind: .delay, packet: delay.packet, site: self.site(node: node, inbox: delay.rest)))
      }
    }
    let explored = nodes[Int(node)]
    if explored.core.hasUnsavedChanges { add(.sync, node, leaving: inbox, to: &found) }
    if plan.crashes > 0 { add(.crash, node, leaving: inbox, to: &found) }
    if plan.timeouts > 0, explored.mayCampaign { add(.timeOut, node, leaving: inbox, to: &found) }
    guard explored.core.isLeader else { return found }
    if plan.proposals > 0 { add(.propose, node, leaving: inbox, to: &found) }
    for number in 0..<plan.reads { add(.read, node, UInt32(number + 1), leaving: inbox, to: &found) }
    for number in plan.changes.indices { add(.change, node, UInt32(number + 1), leaving: inbox, to: &found) }
    return found
  }

  private mutating func add(
    _ kind: Kind, _ node: UInt32, _ detail: UInt32 = 0, leaving inbox: InFlightPacketQueue,
    to found: inout [Transition]
  ) {
    let outcome = outcome(NodeStep(node: node, kind: kind == .double ? .deliver : kind, detail: detail))
    if plan.shortcuts.contains(.lossByDelay), outcome.node == node, outcome.sent == 0, outcome.answers == 0,
      outcome.failure == 0
    {
      return
    }
    let isDelivery = kind == .deliver || kind == .double
    found.append(
      Transition(
        kind: kind, number: isDelivery ? 0 : UInt8(detail), packet: isDelivery ? detail : 0,
        site: site(node: outcome.node, inbox: inbox), sent: outcome.sent, answers: outcome.answers,
        failure: outcome.failure))
  }

  // MARK: - Cores

  private mutating func outcome(_ step: NodeStep) -> Outcome {
    if let known = outcomes[step] { return known }
    var node = nodes[Int(step.node)]
    var effects = perform(step, on: &node)
    if mayHurry(node, effects) { node.sync(plan.fault, into: &effects) }
    let result = Outcome(
      node: number(of: node), sent: list(of: effects.packets), answers: list(of: effects.reads),
      failure: number(of: effects.failure))
    outcomes[step] = result
    return result
  }

  /// Performs a move on a node. The packets it sends are part of the move.
  func perform(_ move: Transition, on node: inout ExploredNode) {
    let isDelivery = move.kind == .deliver || move.kind == .double
    let detail = isDelivery ? move.packet : UInt32(move.number)
    _ = perform(NodeStep(node: 0, kind: move.kind, detail: detail), on: &node)
  }

  func perform(_ step: NodeStep, on node: inout ExploredNode) -> ExploredNode.Effects {
    var effects = ExploredNode.Effects()
    switch step.kind {
    case .deliver, .double: node.deliver(packets[Int(step.detail)], into: &effects)
    case .sync: node.sync(plan.fault, into: &effects)
    case .crash: node.crash(into: &effects)
    case .timeOut: node.campaign(into: &effects)
    case .propose: node.propose(into: &effects)
    case .read: node.read(ReadID(boot: 1, number: UInt64(step.detail)), into: &effects)
    case .change: node.change(plan.changes[plan.changes.count - Int(step.detail)], into: &effects)
    case .delay, .lose: break
    }
    return effects
  }

  private mutating func list(of sent: [ExploredMessage]) -> UInt32 {
    var numbers: [UInt32] = []
    for packet in sent {
      if isWorthSending(packet.message) {
        numbers.append(self.number(of: packet))
      } else {
        withheld.insert(self.number(of: packet))
      }
    }
    if let known = sentNumbers[numbers] { return known }
    let number = UInt32(sentLists.count)
    sentNumbers[numbers] = number
    sentLists.append(numbers)
    return number
  }

  private mutating func list(of reads: [ReadOutcome]) -> UInt32 {
    guard !reads.isEmpty else { return 0 }
    answers.append(reads)
    return UInt32(answers.count - 1)
  }

  private mutating func number(of failure: String?) -> UInt32 {
    guard let failure else { return 0 }
    failures.append(failure)
    return UInt32(failures.count - 1)
  }
}
