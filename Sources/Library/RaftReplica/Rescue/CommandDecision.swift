import RaftCore

/// The leader's decision about a command that has crashed nodes. It is the only operation of an entry after the command's own.
struct CommandDecision: Hashable, Sendable {
  /// The bytes "DECISION", in place of the run of a batch.
  private static let run: UInt64 = 0x4E4F_4953_4943_4544
  private static let kinds: [CrashedCommand.Decision] = [.skip, .retry, .dismiss]

  let kind: CrashedCommand.Decision
  let position: OperationPosition
  /// The name of a skipped command.
  var name: Bytes = []
  /// The IDs of the ``TrapRecord``s that a retry ends.
  var records: [UInt64] = []

  /// Returns the payload of the entry.
  func payload(from leader: NodeID, at time: UInt64) -> Bytes {
    var writer = ByteWriter()
    writer.beginBatch()
    writer.writeOperation(.decision, .none) { encode(into: &$0) }
    writer.bytes.nameBatch(BatchOriginID(node: leader, run: Self.run), number: 0)
    writer.bytes.stampBatch(time: time)
    return writer.bytes
  }
}

extension CommandDecision: ByteCodable {
  /// Reads the decision in an entry; nil if it is an ordinary one.
  init?(in entry: Entry<Bytes>) {
    let kindOffset = WriteBatchFormat.headerBytes + 4
    guard case .payload(let payload) = entry.content, payload.count > kindOffset,
      payload[kindOffset] == OperationKind.decision.rawValue, payload[0] == WriteBatchFormat.format,
      let decision = try? Self(decoding: Bytes(payload[(kindOffset + 1)...]))
    else { return nil }
    self = decision
  }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    let number = Int(try reader.readUInt8())
    guard Self.kinds.indices.contains(number) else {
      throw MalformedBytes("the kind of a decision must be 0 to 2", offset: reader.offset)
    }
    self.init(kind: Self.kinds[number], position: try OperationPosition(from: &reader))
    name = try reader.readBytes()
    for _ in 0..<(try reader.readUInt32()) { records.append(try reader.readUInt64()) }
  }

  func encode(into writer: inout ByteWriter) {
    writer.write(UInt8(Self.kinds.firstIndex(of: kind) ?? 0))
    position.encode(into: &writer)
    writer.write(name)
    writer.write(UInt32(records.count))
    for record in records { writer.write(record) }
  }
}

/// A decision and its entry.
struct LoggedDecision: Hashable, Sendable {
  let entry: EntryID
  let decision: CommandDecision

  var position: OperationPosition { decision.position }
  var isSkip: Bool { decision.kind == .skip }

  /// Returns whether the decision ends the promise of a record.
  func ends(_ record: TrapRecord) -> Bool {
    isSkip ? position == record.position : decision.records.contains(record.id)
  }
}

extension Entry where Payload == Bytes {
  /// Returns the entry with some of its operations wrapped as ``OperationKind/skipped``. The log keeps the original. The applier
  /// and the log archive get this form, so that neither has to look ahead for the decision.
  func skipping(_ positions: [OperationPosition]) -> Entry {
    guard positions.contains(where: { $0.entry == id }), case .payload(let payload) = content,
      var batch = try? WriteBatchReader(payload)
    else { return self }
    var writer = ByteWriter(capacity: payload.count + positions.count)
    writer.writeRaw(Bytes(payload.prefix(WriteBatchFormat.headerBytes)))
    var position = OperationPosition(entry: id, offset: 0)
    do throws(MalformedBytes) {
      while var operation = try batch.next() {
        let body = try operation.command.readRaw(operation.command.remaining)
        let (kind, isSkipped) = (operation.kind, positions.contains(position))
        writer.writeOperation(isSkipped ? .skipped : kind, operation.stamp) {
          if isSkipped { $0.write(kind.rawValue) }
          $0.writeRaw(body)
        }
        position.offset += 1
      }
    } catch {
      return self
    }
    return Entry(id: id, content: .payload(writer.bytes), bytes: UInt32(clamping: writer.count))
  }
}
