import RaftCore

/// Nodes in one process that use only the public API, and exchange their envelopes as records.
struct EnvelopeCluster {
  var nodes: [RaftNode<String>] = []
  private(set) var now = Ticks.zero
  /// Every envelope so far. The first `deliveredCount` have arrived.
  private(set) var sent: [MessageEnvelope<String>] = []
  private var deliveredCount = 0
  /// The position of a node that receives nothing.
  var unreachable: Int?
  /// The bytes of the only snapshot.
  static let snapshot = Bytes(0..<100)

  /// Runs until a leader is elected.
  init(_ count: UInt64) throws {
    let members = (1...count).map { Member(id: NodeID($0), address: "n\($0):1", store: .durable) }
    let state = RecoveredState<String>.founding(try Configuration(voters: members))
    var options = RaftOptions()
    options.snapshotChunkBytes = 16
    nodes = try members.map {
      try RaftNode(id: $0.id, recovered: state, options: options, seed: $0.id.rawValue)
    }
    run(ticks: 200)
  }

  var leader: Int? { nodes.firstIndex { $0.isLeader } }

  /// Passes one input to a node, and carries out its effects.
  mutating func feed<Result>(
    _ position: Int, _ input: (inout RaftNode<String>, inout Outputs) throws -> Result
  ) rethrows -> Result {
    var (node, outputs) = (nodes[position], Outputs())
    node.advance(to: now, into: &outputs)
    let result = try input(&node, &outputs)
    for chunk in outputs.chunks {
      node.didStoreChunk(fingerprint: chunk.fingerprint, through: chunk.end, into: &outputs)
    }
    while let write = node.takeWrite() { node.didPersist(write.assumeDurable(), into: &outputs) }
    while let range = node.takeCommitted(bytesMax: .max) { node.didApply(through: range.through) }
    sent += outputs.messages.compactMap { message in
      node.envelope(for: message, boot: node.id.rawValue) {
        Bytes(Self.snapshot[Int($0.offset)..<Int($0.end)])
      }
    }
    nodes[position] = node
    return result
  }

  mutating func run(ticks: Int) {
    for _ in 0..<ticks {
      now = now + 1
      for position in nodes.indices { feed(position) { _, _ in } }
      while deliveredCount < sent.count {
        var writer = ByteWriter()
        writer.writeRecord(sent[deliveredCount])
        deliveredCount += 1
        var reader = ByteReader(writer.bytes)
        guard let envelope = try? reader.readRecord(MessageEnvelope<String>.self),
          let receiver = nodes.firstIndex(where: { $0.id == envelope.message.to }), receiver != unreachable
        else { continue }
        feed(receiver) { $0.receive(envelope, into: &$1) }
      }
    }
  }
}
