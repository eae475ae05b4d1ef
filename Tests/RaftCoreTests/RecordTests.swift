import RaftCore
import Testing

// Drivers of earlier releases declare this conformance, so it must stay theirs to declare.
extension HardState: ByteCodable {
  public func encode(into writer: inout ByteWriter) { writer.write(hardState: self) }
  public init(from reader: inout ByteReader) throws(MalformedBytes) { self = try reader.readHardState() }
}

@Suite("Records, hard states and envelopes")
struct RecordTests {
  private static let voted = HardState(term: Term(0x0102), votedFor: NodeID(7))

  private static func record(_ value: some ByteCodable) -> Bytes {
    var writer = ByteWriter()
    writer.writeRecord(value)
    return writer.bytes
  }

  private static func read<Value: ByteCodable>(_ type: Value.Type, from bytes: Bytes, bytesMax: Int = .max)
    throws(MalformedBytes) -> Value?
  {
    var reader = ByteReader(bytes)
    return try reader.readRecord(type, bytesMax: bytesMax)
  }

  /// Returns a record with correct checksums around any body.
  private static func record(version: UInt8 = 1, body: Bytes) -> Bytes {
    var writer = ByteWriter()
    writer.write(version)
    writer.write(UInt32(body.count))
    writer.write(Checksum.crc32c(body))
    writer.write(Checksum.crc32c(writer.bytes))
    return writer.bytes + body
  }

  @Test("the bytes are those that users and the stores of all releases have on disk")
  func format() throws {
    let body: Bytes = [2, 1, 0, 0, 0, 0, 0, 0, 1, 7, 0, 0, 0, 0, 0, 0, 0]
    #expect(Self.voted.encoded() == body)
    #expect(HardState.initial.encoded() == Bytes(repeating: 0, count: 9))
    #expect(Self.record(Self.voted) == Self.record(body: body))
    let message = Message(from: NodeID(1), to: NodeID(2), term: Term(3), body: .staleTerm)
    let bytes = [1, 2, 3].flatMap { (number: UInt64) in number.encoded() } + [7] + UInt64(9).encoded()
    let envelope = try MessageEnvelope<String>(decoding: bytes)
    #expect(envelope.message == message && envelope.boot == 9 && envelope.encoded() == bytes)
  }

  @Test("a log that ends at any byte yields its complete records, and the reader stays before the rest")
  func truncation() throws {
    let states = [Self.voted, .initial, Self.voted]
    var writer = ByteWriter()
    let ends = states.map { state in
      writer.writeRecord(state)
      return writer.count
    }
    for count in 0...writer.count {
      var (reader, found) = (ByteReader(writer.bytes, in: 0..<count), [HardState]())
      while let state = try reader.readRecord(HardState.self) { found.append(state) }
      #expect(found == Array(states.prefix(ends.count { $0 <= count })))
      #expect(reader.offset == ends.last { $0 <= count } ?? 0)
    }
  }

  @Test("every flipped bit is an error, and never looks like the end of the log")
  func damage() {
    let bytes = Self.record(Self.voted)
    for bit in 0..<8 * bytes.count {
      var damaged = bytes
      damaged[bit / 8] ^= 1 << (bit % 8)
      #expect(throws: MalformedBytes.self) { try Self.read(HardState.self, from: damaged) }
    }
    #expect(throws: MalformedBytes.self) { try Self.read(HardState.self, from: bytes.map { _ in 0 }) }
  }

  @Test("another version, another type and an excessive length are errors, the last before the body arrives")
  func refusals() throws {
    let (body, bytes) = (Self.voted.encoded(), Self.record(Self.voted))
    #expect(throws: MalformedBytes("a record has the unknown version 2", offset: 0)) {
      try Self.read(HardState.self, from: Self.record(version: 2, body: body))
    }
    #expect(throws: MalformedBytes.self) { try Self.read(UInt64.self, from: bytes) }
    #expect(throws: MalformedBytes("a record of 17 bytes exceeds the limit of 16", offset: 0)) {
      try Self.read(HardState.self, from: Bytes(bytes.prefix(13)), bytesMax: 16)
    }
    #expect(try Self.read(HardState.self, from: bytes, bytesMax: 17) == Self.voted)
  }

  @Test("envelopes carry entries and snapshots to a node that was away, and no part of one decodes")
  func envelopes() throws {
    var cluster = try EnvelopeCluster(3)
    let leader = try #require(cluster.leader)
    let away = (leader + 1) % 3
    cluster.unreachable = away
    let last = try cluster.feed(leader) { try $0.propose("word", bytes: 4, into: &$1) }
    cluster.run(ticks: 5)
    let configuration = try #require(cluster.nodes[leader].configuration(at: last.index))
    cluster.feed(leader) { node, outputs in
      node.didTakeSnapshot(
        Snapshot(last: last, configuration: configuration, bytes: 100, fingerprint: 1), into: &outputs)
      node.compact(through: last.index)
    }
    cluster.unreachable = nil
    cluster.run(ticks: 100)
    #expect(cluster.nodes[away].baseIndex == last.index)
    #expect(cluster.sent.flatMap(\.chunk) == EnvelopeCluster.snapshot)
    #expect(cluster.sent.flatMap(\.entries).contains { $0.content == .payload("word") })
    for envelope in cluster.sent {
      let bytes = envelope.encoded()
      #expect(try MessageEnvelope<String>(decoding: bytes) == envelope)
      #expect(
        (0..<bytes.count).allSatisfy { (try? MessageEnvelope<String>(decoding: Bytes(bytes[..<$0]))) == nil })
    }
    let stale = try #require(cluster.sent.first { !$0.entries.isEmpty })
    #expect(cluster.nodes[leader].envelope(for: stale.message, boot: 1) { _ in nil } == nil)
  }

  @Test("an envelope for another node is ignored")
  func misdirection() throws {
    var node = try EnvelopeCluster(1).nodes[0]
    let message = Message(from: NodeID(2), to: NodeID(3), term: Term(99), body: .staleTerm)
    let envelope = try #require(node.envelope(for: message, boot: 1) { _ in nil })
    var outputs = Outputs(isTracing: true)
    node.receive(envelope, into: &outputs)
    #expect(node.isLeader && outputs.events == [.ignored(from: NodeID(2), reason: .impossible)])
  }
}
