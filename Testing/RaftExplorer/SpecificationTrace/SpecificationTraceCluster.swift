import RaftCore

/// A few bare cores and the network between them, which record their actions in the specification's terms.
///
/// Every node has its own clock, and only a scenario advances it. So a node campaigns only if the scenario
/// makes it. The effects of a node's actions stay with the node until its next `Ready`. At that point, its
/// writes become durable and its messages leave, because the specification does both in one step.
struct SpecificationTraceCluster {
  typealias Packet = TracedNode.Packet

  var nodes: [TracedNode] = []
  private(set) var lines: [String] = []
  var random: RandomSource
  let options: RaftOptions
  /// The nodes that are isolated from all others.
  var cut: Set<Int> = []
  /// The percentages of messages that are lost, requests that are sent twice, and messages that overtake
  /// others.
  var losses = 0
  var doubles = 0
  var overtakes = 0
  /// The specification's name for the next configuration entry.
  var change: (node: NodeID, action: String)?
  private var network: [Packet] = []
  /// The pre-votes, which the specification doesn't have.
  private var whispers: [Packet] = []

  init(voters count: Int, seed: UInt64) throws {
    random = RandomSource(seed: seed)
    var options = RaftOptions()
    // A message can't always hold all entries that a lagging node needs.
    options.messageEntriesMax = 4
    self.options = options
    let members = (1...UInt64(count)).map(Self.member)
    let state = RecoveredState<UInt32>.founding(try Configuration(voters: members))
    for member in members { try start(member.id, state) }
  }

  static func member(_ number: UInt64) -> Member {
    Member(id: NodeID(number), address: "node-\(number)", store: .durable)
  }

  /// Adds a node that has no log yet and isn't a member.
  mutating func addNewcomer() throws -> NodeID {
    let id = NodeID(UInt64(nodes.count) + 1)
    let nobody = try Configuration(voters: [Self.member(999)])
    let state = RecoveredState<UInt32>(
      hardState: .initial, base: .zero,
      baseConfiguration: IndexedConfiguration(index: .zero, configuration: nobody), entries: [],
      commitIndex: .zero, appliedIndex: .zero)
    try start(id, state)
    return id
  }

  private mutating func start(_ id: NodeID, _ state: RecoveredState<UInt32>) throws {
    let position = nodes.count
    nodes.append(try TracedNode(id: id, state: state, options: options))
    write("InitState", position)
    write("BecomeFollower", position)
    if let applied = nodes[position].appliedConfiguration, applied.index > .zero {
      write("ApplyConfChange", position, .applied(applied.configuration.voters))
      nodes[position].showApplied(applied)
    } else {
      write("ApplyConfChange", position, .applied([]))
    }
    nodes[position].applyCommitted()
  }

  mutating func write(_ name: String, _ position: Int, _ detail: SpecificationEvent.Detail = .none) {
    let event = SpecificationEvent(
      name: name, node: nodes[position].id, state: nodes[position].shown, detail: detail)
    lines.append(event.json)
  }

  /// Returns true with a probability of `percent`.
  mutating func happens(_ percent: Int) -> Bool {
    percent > 0 && Int.random(in: 0..<100, using: &random) < percent
  }

  // MARK: - Inputs

  /// Runs one input of a node and records the results.
  mutating func input(
    _ position: Int, receiving line: SpecificationMessage? = nil,
    _ body: (inout RaftNode<UInt32>, inout Outputs) -> Void
  ) {
    var outputs = Outputs(isTracing: true)
    body(&nodes[position].core, &outputs)
    // Storing a snapshot chunk takes no time.
    for piece in outputs.chunks {
      nodes[position].core.didStoreChunk(
        fingerprint: piece.fingerprint, through: piece.end, into: &outputs)
    }
    if let line, isNoticed(line, by: nodes[position], outputs.events) {
      write("Receive" + line.name, position, .message(line))
    }
    show(position, outputs.events)
    for message in outputs.messages { post(message, from: position) }
    nodes[position].applyCommitted()
  }

  /// Advances the clock of one node by `ticks`.
  mutating func pass(_ ticks: Int, at position: Int) {
    nodes[position].clock = nodes[position].clock + ticks
    let now = nodes[position].clock
    input(position) { node, outputs in node.advance(to: now, into: &outputs) }
  }

  /// Whether the core reacts to a message. If it ignores the message, the trace shows it as lost, because the
  /// specification would answer it.
  private func isNoticed(
    _ line: SpecificationMessage, by node: TracedNode, _ events: [TraceEvent]
  ) -> Bool {
    if node.core.term > node.shown.term || SpecificationRole(node.core.role) != node.shown.role {
      return true
    }
    for event in events {
      switch event {
      case .voteRefused(_, _, _, reason: .leaderIsAlive): return false
      // A leader of an earlier term gets an answer that says so.
      case .ignored: return line.isRequest && line.term < node.core.term
      default: break
      }
    }
    return true
  }

  /// Makes a node's writes durable and releases its messages.
  mutating func ready(_ position: Int) {
    var outputs = Outputs(isTracing: true)
    // A node must write its state before it sends an answer that depends on it. Such answers belong to this
    // `Ready`.
    let isCandidate = nodes[position].shown.role == .candidate
    nodes[position].persist(into: &outputs)
    for message in outputs.messages where message.body.waitsForDisk { post(message, from: position) }
    if nodes[position].hasOwnVote, isCandidate {
      write("SendRequestVoteResponse", position, .message(ownMessage(position, .voteReply)))
    }
    write("Ready", position)
    network += nodes[position].outbox
    nodes[position].outbox = []
    if nodes[position].hasOwnVote, isCandidate {
      write("ReceiveRequestVoteResponse", position, .message(ownMessage(position, .voteReply)))
    }
    nodes[position].hasOwnVote = false
    for index in nodes[position].ownAcknowledgements {
      var line = ownMessage(position, .appendReply)
      line.previous.index = index
      write("ReceiveAppendEntriesResponse", position, .message(line))
    }
    nodes[position].ownAcknowledgements = []
    show(position, outputs.events)
    for message in outputs.messages where !message.body.waitsForDisk { post(message, from: position) }
    nodes[position].applyCommitted()
  }

  func ownMessage(_ position: Int, _ kind: SpecificationMessage.Kind) -> SpecificationMessage {
    let node = nodes[position]
    return SpecificationMessage(kind: kind, term: node.shown.term, from: node.id, to: node.id)
  }

  mutating func crash(_ position: Int) { nodes[position].isDown = true }

  mutating func restart(_ position: Int) throws {
    try nodes[position].restart(options: options)
    write("InitState", position)
    if let applied = nodes[position].appliedConfiguration {
      write("ApplyConfChange", position, .applied(applied.configuration.voters))
      nodes[position].showApplied(applied)
    }
    nodes[position].applyCommitted()
  }

  // MARK: - The network

  private mutating func post(_ message: Message, from position: Int) {
    let core = nodes[position].core
    var packet = Packet(message: message, configuration: core.configuration(for: message))
    if case .appendEntries = message.body {
      guard let entries = core.entries(for: message) else { return }
      packet.entries = Array(entries)
    }
    guard !message.isAboutPreVote else { return whispers.append(packet) }
    guard let line = SpecificationMessage(message), nodes[position].maySend(line) else { return }
    packet.line = line
    for _ in 0..<(line.isRequest && line.kind != .snapshot && happens(doubles) ? 2 : 1) {
      write("Send" + line.name, position, .message(line))
      nodes[position].outbox.append(packet)
    }
  }

  /// Delivers messages and lets nodes become ready, in an order determined by the seed. Stops when nothing is
  /// left or after `steps` steps.
  mutating func settle(steps: Int = .max) {
    var left = steps
    while left > 0 {
      left -= 1
      let waiting = nodes.indices.filter { !nodes[$0].isDown && nodes[$0].needsReady }
      let kinds = (waiting.isEmpty ? 0 : 1) + (network.isEmpty ? 0 : 1) + (whispers.isEmpty ? 0 : 1)
      guard kinds > 0 else { return }
      if !waiting.isEmpty, kinds == 1 || happens(60), let position = waiting.randomElement(using: &random) {
        ready(position)
      } else if !whispers.isEmpty {
        whisper(whispers.removeFirst())
      } else if !network.isEmpty {
        let position = happens(overtakes) ? Int.random(in: network.indices, using: &random) : 0
        deliver(network.remove(at: position))
      }
    }
  }

  /// Drops all pre-votes for which `isKept` returns false.
  mutating func filterWhispers(_ isKept: (Message) -> Bool) { whispers.removeAll { !isKept($0.message) } }

  private func place(of id: NodeID) -> Int? {
    nodes.firstIndex { $0.id == id && !$0.isDown }.flatMap { cut.contains($0) ? nil : $0 }
  }

  /// Delivers a pre-vote. If it belongs to another term, it's dropped, because it would change a term without
  /// any message that the specification knows.
  private mutating func whisper(_ packet: Packet) {
    guard let position = place(of: packet.message.to), place(of: packet.message.from) != nil,
      nodes[position].core.term == packet.message.term
    else { return }
    input(position) { node, outputs in node.step(packet.message, into: &outputs) }
  }

  private mutating func deliver(_ packet: Packet) {
    guard let position = place(of: packet.message.to), place(of: packet.message.from) != nil else { return }
    if happens(losses), mayLose(packet.message, to: position) { return }
    guard nodes[position].mayReceive(packet.message) else { return }
    var line = packet.line
    // The specification has no answer to a snapshot that a trace could name, so the answer to the next append
    // stands for it.
    if case .installSnapshotReply = packet.message.body { line = nil }
    input(position, receiving: line) { node, outputs in
      node.step(
        packet.message, entries: packet.entries[...], configuration: packet.configuration, into: &outputs)
    }
    guard let line, line.kind == .appendReply, !line.isRejected, line.term == nodes[position].shown.term,
      nodes[position].shown.role == .leader
    else { return }
    let known = nodes[position].matches[line.from] ?? .zero
    nodes[position].matches[line.from] = max(known, line.previous.index)
  }

  /// Whether a message may be lost. An acceptance that ends a probe may not. The repeated probe would begin
  /// before the entries that the follower has committed since, and the specification answers differently in
  /// that case.
  private func mayLose(_ message: Message, to position: Int) -> Bool {
    guard case .appendEntriesReply(.accepted) = message.body else { return true }
    let peer = nodes[position].core.status.peers.first { $0.id == message.from }
    return peer?.replication == .pipeline
  }
}
