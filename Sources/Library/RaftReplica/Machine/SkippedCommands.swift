import RaftCore
import RaftStore

/// The commands that the cluster has skipped. The table is replicated state. While it is empty, it takes no byte in a snapshot or
/// in a stored state.
package struct SkippedCommands: Sendable {
  /// Its key in a stored state.
  private static var key: Bytes { [9] }
  /// The number of commands that are remembered, besides those whose decision isn't applied yet.
  static let countMax = 256

  struct Record: Sendable {
    let position: OperationPosition
    let revision: UInt64
    let time: UInt64
    /// What the copies of the command have in common, so that a retry gets the error and crashes nothing. The fingerprints are
    /// empty without an idempotency key.
    let stamp: SessionStamp
    var fingerprints: Bytes = []
    /// The entry of the decision; zero until that is applied.
    var decision = EntryID.zero
    var name: Bytes = []
    var isDismissed = false
  }

  /// The records, in the order of the log.
  private(set) var records: [Record] = []

  var isEmpty: Bool { records.isEmpty }

  func contains(_ position: OperationPosition) -> Bool { records.contains { $0.position == position } }

  /// Returns whether an operation of a session repeats a skipped one.
  @inline(never)
  func isRepeated(by stamp: SessionStamp) -> Bool {
    stamp.session != 0
      && records.contains {
        $0.stamp.session == stamp.session && $0.stamp.sequence == stamp.sequence
          && $0.stamp.owner == stamp.owner
      }
  }

  /// Returns whether a command with an idempotency key repeats a skipped one.
  @inline(never)
  func isRepeated(by prefix: IdempotentCommandPrefix, at time: UInt64) -> Bool {
    let recent = records.reversed().prefix { time - min(time, $0.time) < prefix.millisecondsMax }
    guard !recent.isEmpty else { return false }
    let fingerprints = Self.fingerprints(of: prefix)
    return recent.contains { $0.fingerprints == fingerprints }
  }

  private static func fingerprints(of prefix: IdempotentCommandPrefix) -> Bytes {
    prefix.key.encoded() + prefix.command.encoded()
  }

  /// Applies an operation of the kind ``OperationKind/skipped``, whose body is the original kind and body.
  ///
  /// - Parameter complete: Adds the last part of a large command to the others, and returns the whole.
  /// - Returns: The encoded command; nil if the operation has none.
  mutating func add(
    _ record: Record, body: ByteReader, in state: MachineState?,
    complete: (LargeCommandPart) throws(MalformedBytes) -> Bytes?
  ) throws(MalformedBytes) -> ByteReader? {
    var (record, body) = (record, body)
    let kind = OperationKind(rawValue: try body.readUInt8())
    var command: ByteReader? = kind == .command || kind == .keyedCommand ? body : nil
    if kind == .part || kind == .keyedPart {
      command = try complete(LargeCommandPart(body)).map { ByteReader($0) }
    }
    if kind?.isKeyed == true, var rest = command {
      record.fingerprints = (try? IdempotentCommandPrefix(from: &rest)).map(Self.fingerprints) ?? []
      command = rest
    }
    records.append(record)
    store(in: state)
    return command
  }

  /// Applies the entry of a decision.
  mutating func apply(_ decision: CommandDecision, of entry: EntryID, in state: MachineState?)
    throws(MalformedBytes)
  {
    switch decision.kind {
    case .retry: return
    case .dismiss:
      for place in records.indices where records[place].position <= decision.position {
        records[place].isDismissed = true
      }
    case .skip:
      // A replica repairs such a state before it gets here, so this ends only a restore.
      guard let place = records.firstIndex(where: { $0.position == decision.position }) else {
        throw MalformedBytes(
          "it skips a command of entry \(decision.position.index), which this state includes; use a backup from after this entry",
          offset: 0)
      }
      (records[place].decision, records[place].name) = (entry, decision.name)
      if records.count(where: { $0.decision != .zero }) > Self.countMax,
        let oldest = records.firstIndex(where: { $0.decision != .zero })
      {
        records.remove(at: oldest)
      }
    }
    store(in: state)
  }

  // MARK: - Snapshots and stored states

  private func store(in state: MachineState?) { if !isEmpty { state?.setOwn(bytes, for: Self.key) } }

  var bytes: Bytes { records.flatMap { $0.encoded() } }

  /// Fills an empty table from the ``bytes`` of another one, and stores it in `state`.
  mutating func restore(from bytes: Bytes, in state: MachineState?) throws(MalformedBytes) {
    var reader = ByteReader(bytes)
    while reader.remaining > 0 { records.append(try Record(from: &reader)) }
    store(in: state)
  }

  mutating func load(from state: MachineState) throws(MalformedBytes) {
    try restore(from: state.own(Self.key) ?? [], in: nil)
  }
}

extension SkippedCommands.Record: ByteCodable {
  init(from reader: inout ByteReader) throws(MalformedBytes) {
    self.init(
      position: try OperationPosition(from: &reader), revision: try reader.readUInt64(),
      time: try reader.readUInt64(), stamp: try SessionStamp(from: &reader),
      fingerprints: try reader.readBytes(), decision: try EntryID(from: &reader),
      name: try reader.readBytes(),
      isDismissed: try reader.readBool())
  }

  func encode(into writer: inout ByteWriter) {
    position.encode(into: &writer)
    writer.write(revision)
    writer.write(time)
    stamp.encode(into: &writer)
    writer.write(fingerprints)
    decision.encode(into: &writer)
    writer.write(name)
    writer.write(isDismissed)
  }
}
