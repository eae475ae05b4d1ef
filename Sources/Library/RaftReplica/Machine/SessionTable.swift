import RaftCore

/// The open client sessions and the outcomes that clients may request again. The table is replicated state,
/// the same on every node.
///
/// Request IDs alone can't provide both bounded memory and exactly-once semantics. Some must be forgotten,
/// and a retry then looks like a new request. Here, a client learns that its *session* was forgotten, and the
/// command doesn't run (thesis §6.3).
struct SessionTable: Sendable {
  /// The maximum number of sessions. Opening one more closes the least recently used.
  let sessionsMax: Int
  /// The maximum number of outcomes to keep per session. A client that leaves more of them unacknowledged
  /// loses the session.
  let outcomesMax: Int
  /// The maximum size of all outcomes together, in bytes; see ``limitOutcomes(at:isOfProgram:)``.
  static let outcomeBytesMax = 32 << 20

  private struct Session: ByteCodable {
    let id: UInt64
    /// The user who opened the session; see ``SessionStamp/owner``.
    var owner: UInt64 = 0
    var lastUse: LogIndex
    /// The outcomes, in ascending order of their sequence numbers.
    var outcomes: [(sequence: UInt64, outcome: Bytes)] = []
    /// The lowest sequence number that hasn't been acknowledged.
    var lowestKept: UInt64 = 1

    /// Whether each command has one outcome, in the order in which they were sent.
    var isInOrder: Bool { zip(outcomes, outcomes.dropFirst()).allSatisfy { $0.sequence < $1.sequence } }

    /// The size of the outcomes in bytes, as they count towards the limit.
    var bytes: Int { outcomes.reduce(0) { $0 + Self.bytes(of: $1.outcome) } }

    /// Returns whether a command comes after all that have an outcome. That is usual, and spares a search.
    func isNewest(_ sequence: UInt64) -> Bool {
      outcomes.isEmpty || outcomes[outcomes.count - 1].sequence < sequence
    }

    mutating func emptyOutcomes() { outcomes = outcomes.map { ($0.sequence, []) } }

    static func bytes(of outcome: Bytes) -> Int { outcome.count + 48 }

    init(id: UInt64, owner: UInt64, lastUse: LogIndex) {
      self.id = id
      self.owner = owner
      self.lastUse = lastUse
    }

    func encode(into writer: inout ByteWriter) {
      writer.write(id)
      writer.write(lastUse.rawValue)
      writer.write(lowestKept)
      // The owner takes the place of the outcome of command 0, which doesn't exist, because version 0.2 had
      // no owners.
      writer.write(UInt64(outcomes.count + (owner == 0 ? 0 : 1)))
      if owner != 0 {
        writer.write(0 as UInt64)
        writer.write(owner.encoded())
      }
      for (sequence, outcome) in outcomes {
        writer.write(sequence)
        writer.write(outcome)
      }
    }

    init(from reader: inout ByteReader) throws(MalformedBytes) {
      id = try reader.readUInt64()
      lastUse = LogIndex(try reader.readUInt64())
      lowestKept = try reader.readUInt64()
      for _ in 0..<(try reader.readUInt64()) {
        let (sequence, outcome) = (try reader.readUInt64(), try reader.readBytes())
        if sequence == 0 {
          owner = try UInt64(decoding: outcome)
        } else {
          outcomes.append((sequence: sequence, outcome: outcome))
        }
      }
    }
  }

  /// The decision about a command.
  enum Verdict {
    case execute
    case answer(Bytes)
    case expired
  }

  /// The sessions, in ascending order of their IDs.
  private var sessions: [Session] = []
  /// Whether the table records which sessions have changed.
  var isTracked = false
  private var changed: [UInt64] = []
  /// A number of bytes that all outcomes together don't exceed. It may still include closed sessions.
  private var bytesAtMost = 0

  init(sessionsMax: Int, outcomesMax: Int) {
    self.sessionsMax = sessionsMax
    self.outcomesMax = outcomesMax
  }

  var count: Int { sessions.count }

  /// Opens a session with the given `id`, which must be higher than all previous ones.
  mutating func open(_ id: UInt64, for owner: UInt64 = 0, at index: LogIndex) {
    if sessions.count >= sessionsMax,
      let oldest = sessions.indices.min(by: { sessions[$0].lastUse < sessions[$1].lastUse })
    {
      note(sessions.remove(at: oldest).id)
    }
    note(id)
    sessions.append(Session(id: id, owner: owner, lastUse: index))
  }

  mutating func close(_ stamp: SessionStamp) {
    if let position = position(of: stamp) { note(sessions.remove(at: position).id) }
  }

  /// Decides whether to run a command.
  mutating func judge(_ stamp: SessionStamp, at index: LogIndex) -> Verdict {
    guard stamp.session != 0 else { return .execute }
    guard let position = position(of: stamp) else { return .expired }
    note(stamp.session)
    sessions[position].lastUse = index
    let lowest = max(sessions[position].lowestKept, stamp.lowestUnacknowledged)
    sessions[position].lowestKept = lowest
    var acknowledged = 0
    for known in sessions[position].outcomes {
      guard known.sequence < lowest else { break }
      bytesAtMost -= Session.bytes(of: known.outcome)
      acknowledged += 1
    }
    if acknowledged > 0 { sessions[position].outcomes.removeFirst(acknowledged) }
    // The client has acknowledged this command, so this is a late copy of one that already ran.
    guard stamp.sequence >= lowest else { return .expired }
    if !sessions[position].isNewest(stamp.sequence),
      let known = sessions[position].outcomes.first(where: { $0.sequence == stamp.sequence })
    {
      return .answer(known.outcome)
    }
    guard sessions[position].outcomes.count < outcomesMax else {
      sessions.remove(at: position)
      return .expired
    }
    return .execute
  }

  /// Records the outcome of a command.
  mutating func remember(_ outcome: Bytes, for stamp: SessionStamp) {
    guard let position = position(of: stamp.session) else { return }
    let place =
      sessions[position].isNewest(stamp.sequence)
      ? nil : sessions[position].outcomes.firstIndex { $0.sequence > stamp.sequence }
    sessions[position].outcomes.insert(
      (stamp.sequence, outcome), at: place ?? sessions[position].outcomes.count)
    bytesAtMost += Session.bytes(of: outcome)
  }

  /// Keeps all outcomes together within their limit.
  ///
  /// - Parameter isOfProgram: Whether the state machine is a program's own, so that two builds may encode one outcome in
  ///   different ways. If sizes then closed a session, only some replicas would run its next command.
  mutating func limitOutcomes(at level: UInt8, isOfProgram: Bool) {
    if isOfProgram, level >= FeatureLevel.ofUncomparedOutcomes { return forgetLargestOutcomes() }
    if level >= FeatureLevel.ofBoundedOutcomes { shed() }
  }

  /// Empties the outcomes of the sessions that hold the most. Their numbers stay, so no command runs again.
  private mutating func forgetLargestOutcomes() {
    guard bytesAtMost > Self.outcomeBytesMax else { return }
    // Only bytes that can be freed count, and a quarter is left free. Otherwise, each command would come here again.
    let sizes = sessions.map { $0.outcomes.reduce(0) { $0 + $1.outcome.count } }
    bytesAtMost = sizes.reduce(0, +)
    for position in sizes.indices.sorted(by: { sizes[$0] > sizes[$1] }) {
      guard bytesAtMost > Self.outcomeBytesMax / 4 * 3 else { return }
      sessions[position].emptyOutcomes()
      bytesAtMost -= sizes[position]
      note(sessions[position].id)
    }
  }

  /// Closes the sessions that hold the most, until the outcomes are within their limit. Counter-example to closing
  /// the least recently used: one client that never acknowledges costs all others their sessions.
  mutating func shed() {
    guard bytesAtMost > Self.outcomeBytesMax else { return }
    var sizes = sessions.map(\.bytes)
    bytesAtMost = sizes.reduce(0, +)
    while bytesAtMost > Self.outcomeBytesMax, let largest = sizes.indices.max(by: { sizes[$0] < sizes[$1] }) {
      bytesAtMost -= sizes.remove(at: largest)
      note(sessions.remove(at: largest).id)
    }
  }

  /// Empties the outcomes, for a comparison of replicas. Two builds of a program may encode one outcome in different ways.
  mutating func omitOutcomes() {
    for position in sessions.indices { sessions[position].emptyOutcomes() }
  }

  /// Writes the table to a snapshot.
  func encode(into writer: inout SnapshotWriter) {
    writer.write(UInt64(sessions.count))
    for session in sessions { writer.write(session) }
  }

  /// Restores the table from a snapshot that ends at entry `last`.
  ///
  /// - Throws: `MalformedBytes` if the table can't be read, or if no log could have produced it. Lookups
  ///   would miss sessions that are out of order, and a session used in the future would never become the
  ///   least recently used.
  mutating func restore(from reader: inout SnapshotReader, last: LogIndex) throws(MalformedBytes) {
    sessions = []
    for _ in 0..<(try reader.read(UInt64.self)) {
      let session: Session = try reader.read()
      guard session.id > sessions.last?.id ?? 0, session.lastUse <= last, session.isInOrder else {
        throw MalformedBytes("the record of session \(session.id) is damaged", offset: 0)
      }
      sessions.append(session)
      bytesAtMost += session.bytes
      note(session.id)
    }
  }

  // MARK: - Individual sessions

  /// Returns the sessions changed since the last call, encoded, with their IDs. The record is nil if the
  /// session is gone.
  mutating func takeChanges() -> [(id: UInt64, record: Bytes?)] {
    guard !changed.isEmpty else { return [] }
    defer { changed = [] }
    var last: UInt64?
    return changed.sorted().compactMap { id in
      guard id != last else { return nil }
      last = id
      return (id, position(of: id).map { sessions[$0].encoded() })
    }
  }

  /// Adds a session encoded by ``takeChanges()``. Sessions must be added in ascending order of their IDs.
  mutating func add(_ record: Bytes) throws(MalformedBytes) {
    sessions.append(try Session(decoding: record))
    bytesAtMost += sessions[sessions.count - 1].bytes
  }

  private mutating func note(_ id: UInt64) {
    if isTracked { changed.append(id) }
  }

  private func position(of stamp: SessionStamp) -> Int? {
    position(of: stamp.session).flatMap { sessions[$0].owner == stamp.owner ? $0 : nil }
  }

  private func position(of id: UInt64) -> Int? {
    let low = (0..<sessions.count).partitionPoint { sessions[$0].id >= id }
    return low < sessions.count && sessions[low].id == id ? low : nil
  }
}
