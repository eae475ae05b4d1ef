import Foundation
import RaftCore

/// The loop around one node.
struct Driver {
  // example: state
  var node: RaftNode<String>
  var outputs = Outputs()
  var log: LogFile
  let socket: DatagramSocket
  let boot = UInt64.random(in: 1 ... .max)
  var counters = Counters()
  /// The clients that wait for a reply.
  var proposals: [(entry: EntryID, client: Client)] = []
  var reads: [(id: ReadID, index: LogIndex?, key: String, client: Client)] = []
  var readCount: UInt64 = 0
  /// The snapshots that peers may get, and the chunks of the one that is arriving.
  var offered: [StoredSnapshot] = []
  var received = Bytes()
  // end

  // example: start
  init(in directory: Directory) throws {
    let state: RecoveredState<String>
    (log, state) = try LogFile.recover(in: directory)
    var options = RaftOptions()
    // Each message must fit into a datagram.
    (options.messageBytesMax, options.messageEntriesMax, options.snapshotChunkBytes) = (4_096, 64, 4_096)
    node = try RaftNode(
      id: log.header.id, recovered: state, options: options.validated(), seed: boot, now: now())
    guard let member = node.configuration.member(node.id) else { throw Failure(description: "not a member") }
    socket = try DatagramSocket(at: member)
    if let snapshot = log.header.snapshot {
      counters = try Counters(decoding: snapshot.bytes)
      offered = [snapshot]
    }
  }
  // end

  // example: turn
  mutating func turn() throws {
    let datagram = socket.receive(withinTicks: min(node.ticksUntilNextDeadline, 10))
    node.advance(to: now(), into: &outputs)
    if let (bytes, sender) = datagram {
      var reader = ByteReader(bytes)
      if let envelope = try? reader.readRecord(MessageEnvelope<String>.self) {
        receive(envelope)
      } else {
        serve(bytes, from: sender)
      }
    }
    drainOutputs()
    try persist()
    apply()
    answerReads()
    expireClients()
    try takeSnapshotIfDue()
  }
  // end

  // example: messages
  mutating func drainOutputs() {
    for message in outputs.messages {
      guard let peer = node.configuration.member(message.to),
        let envelope = node.envelope(for: message, boot: boot, chunk: bytes(of:))
      else { continue }
      var writer = ByteWriter()
      writer.writeRecord(envelope)
      socket.send(writer.bytes, to: sockaddr_in(peer))
    }
    for outcome in outputs.reads { note(outcome) }
    if !outputs.discardedSnapshots.isEmpty { received = [] }
    outputs.removeAll()
  }

  mutating func receive(_ envelope: MessageEnvelope<String>) {
    node.receive(envelope, into: &outputs)
    let chunks = outputs.chunks
    // One message may end a transfer and begin the next, so discard the old chunks first.
    drainOutputs()
    for chunk in chunks { store(chunk, envelope.chunk) }
  }
  // end

  // example: persist
  mutating func persist() throws {
    while let write = node.takeWrite() {
      let record = LogRecord(
        hardState: write.hardState, commitIndex: write.commitIndex, after: write.after,
        entries: Array(node.entries(after: write.after, through: write.through) ?? []))
      let installing = write.installs == nil ? nil : node.installingSnapshot
      let snapshot = installing.map { StoredSnapshot(info: $0, bytes: received) }
      do {
        try log.store(record, after: snapshot)
      } catch {
        write.abandon()
        throw error
      }
      node.didPersist(write.assumeDurable(), into: &outputs)
      if let snapshot { try load(snapshot) }
      drainOutputs()
    }
  }
  // end
}
