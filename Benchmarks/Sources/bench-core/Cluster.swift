import AllocationCounter
import RaftCore

/// Cores in one thread, connected by an ideal network and ideal disks. Every message arrives, every write is
/// durable at once, and every committed entry is applied at once.
///
/// Messages are delivered generation by generation, directly from where the cores put them. Nothing is copied
/// into a queue.
struct Cluster {
  /// The minimum number of applied entries that every node retains. The maximum is twice as many.
  static let retained = 16_384

  /// The nodes. All calls happen in place, and functions that only read a node take it as `inout`. A call on
  /// a plain element would copy the node first, and a node is large.
  let nodes: UnsafeMutableBufferPointer<RaftNode<Bytes>>
  private let owner: NodeOwner
  /// The number of delivered messages.
  private(set) var delivered = 0
  /// The number of reads answered with an index.
  private(set) var answered = 0
  /// The total size of the entries that each node has applied.
  private(set) var appliedBytes: [UInt64] = []
  /// The number of allocations caused by each node's inputs. It's only counted if ``attributesAllocations``
  /// is true.
  private(set) var allocations: [UInt64] = []
  var attributesAllocations = false
  /// An isolated node, which neither sends nor receives messages.
  var cutOff: Int?
  /// The index through which each node's log is compacted.
  private var bases: [LogIndex] = []
  private var now = Ticks.zero
  private var arriving = Outputs()
  private var leaving = Outputs()

  init(_ count: Int, learners: Int = 0) throws {
    let members = (1...count).map { Member(id: NodeID(UInt64($0)), address: "n\($0)", store: .memory) }
    let voters = members.dropLast(learners).map(\.id)
    let configuration = try Configuration(
      members: members, voters: voters, learners: members.suffix(learners).map(\.id))
    let state = RecoveredState<Bytes>.founding(configuration)
    owner = NodeOwner(
      try members.map { try RaftNode(id: $0.id, recovered: state, seed: $0.id.rawValue) })
    nodes = owner.nodes
    bases = Array(repeating: .zero, count: count)
    appliedBytes = Array(repeating: 0, count: count)
    allocations = Array(repeating: 0, count: count)
  }

  // MARK: - Inputs

  /// Lets the election timeout expire only at node 0, which then campaigns. Delivers messages until the node
  /// has committed an entry.
  mutating func elect() {
    let old = nodes[0].commitIndex
    // The deadline of an only voter is due at once, but its timers fire only when the time moves.
    nodes[0].advance(to: Ticks(max(nodes[0].ticksUntilNextDeadline, 1)), into: &leaving)
    complete(0)
    while nodes[0].commitIndex == old, deliverGeneration() {}
    precondition(nodes[0].isLeader && nodes[0].commitIndex > old, "the election has failed")
  }

  /// Advances the clocks of all nodes by one tick.
  mutating func tick() {
    now = now + 1
    for position in nodes.indices {
      nodes[position].advance(to: now, into: &leaving)
      complete(position)
    }
    settle()
  }

  /// Synchronizes the clocks after an election, during which only one of them has advanced.
  mutating func synchronizeClocks() {
    now = Ticks(UInt64(RaftOptions().electionTimeoutTicksMax))
    tick()
  }

  /// Proposes a batch at node 0, the leader. Returns when all nodes have applied it.
  mutating func propose(_ payload: Bytes, batch: Int) throws(ProposeError) {
    let before = allocation_counter_read()
    let bytes = UInt32(payload.count)
    for _ in 0..<batch { _ = try nodes[0].append(payload, bytes: bytes) }
    nodes[0].replicate(into: &leaving)
    if attributesAllocations { allocations[0] += allocation_counter_read() - before }
    complete(0)
    settle()
  }

  /// Requests read indexes at a node. Returns when all of them are answered.
  mutating func read(_ numbers: Range<UInt64>, at position: Int) {
    for number in numbers {
      nodes[position].readIndex(ReadID(boot: 1, number: number), into: &leaving)
    }
    complete(position)
    settle()
  }

  /// Changes the configuration. Returns when the change is complete and all nodes know it.
  mutating func change(_ changes: [ConfigurationChange]) throws(ConfigurationChangeError) {
    try nodes[0].changeConfiguration(changes, into: &leaving)
    complete(0)
    settle()
  }

  // MARK: - Network, disks and state machines

  private mutating func settle() {
    while deliverGeneration() {}
  }

  /// Delivers all messages sent since the last generation. Returns whether there were any.
  private mutating func deliverGeneration() -> Bool {
    guard !leaving.messages.isEmpty || !leaving.reads.isEmpty else { return false }
    swap(&arriving, &leaving)
    for read in arriving.reads where read.readIndex != nil { answered += 1 }
    for position in arriving.messages.indices { deliver(arriving.messages[position]) }
    arriving.removeAll()
    return true
  }

  private mutating func deliver(_ message: Message) {
    let from = Int(message.from.rawValue) - 1
    let to = Int(message.to.rawValue) - 1
    guard to != cutOff, from != cutOff else { return }
    let before = attributesAllocations ? allocation_counter_read() : 0
    delivered += 1
    if case .appendEntries(let request) = message.body, request.count > 0 {
      // Release the slice before the sender's next input. Otherwise, the sender would have to copy its log.
      guard let entries = Self.entries(of: message, from: &nodes[from]) else { return }
      nodes[to].step(message, entries: entries, into: &leaving)
    } else {
      nodes[to].step(message, into: &leaving)
    }
    if attributesAllocations { allocations[to] += allocation_counter_read() - before }
    complete(to)
  }

  /// Returns the entries in the sender's own storage; nil if the sender no longer has them.
  private static func entries(
    of message: Message, from sender: inout RaftNode<Bytes>
  ) -> ArraySlice<Entry<Bytes>>? {
    sender.entries(for: message)
  }

  /// Does the work that a driver does after every input.
  private mutating func complete(_ position: Int) {
    let before = attributesAllocations ? allocation_counter_read() : 0
    while let write = nodes[position].takeWrite() {
      nodes[position].didPersist(write.assumeDurable(), into: &leaving)
    }
    while let range = nodes[position].takeCommitted(bytesMax: .max) {
      appliedBytes[position] += Self.apply(after: range.after, through: range.through, of: &nodes[position])
      nodes[position].didApply(through: range.through)
      if bases[position].distance(to: range.through) > 2 * Self.retained {
        bases[position] = LogIndex(range.through.rawValue - UInt64(Self.retained))
        nodes[position].compact(through: bases[position])
      }
    }
    if attributesAllocations { allocations[position] += allocation_counter_read() - before }
  }

  /// The simplest state machine that has to look at every entry.
  private static func apply(after: LogIndex, through: LogIndex, of node: inout RaftNode<Bytes>) -> UInt64 {
    guard let slice = node.entries(after: after, through: through) else {
      preconditionFailure("a committed entry is gone before it was applied")
    }
    return slice.withUnsafeBufferPointer { entries in
      var sum: UInt64 = 0
      for entry in entries { sum += UInt64(entry.bytes) }
      return sum
    }
  }

  // MARK: - Consistency

  /// Traps unless all nodes have applied the leader's whole log, with the same result.
  func requireAgreement() {
    for (node, bytes) in zip(nodes, appliedBytes) {
      precondition(node.appliedIndex == nodes[0].lastEntry.index, "\(node.id) has not applied everything")
      precondition(bytes == appliedBytes[0], "\(node.id) has applied something else")
    }
  }
}

/// Owns the nodes of a cluster, and frees them.
private final class NodeOwner {
  let nodes: UnsafeMutableBufferPointer<RaftNode<Bytes>>

  init(_ values: [RaftNode<Bytes>]) {
    nodes = .allocate(capacity: values.count)
    _ = nodes.initialize(fromContentsOf: values)
  }

  deinit {
    nodes.deinitialize()
    nodes.deallocate()
  }
}
