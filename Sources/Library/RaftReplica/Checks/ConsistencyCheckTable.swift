import RaftCore

/// One check: the digests of the members' states after an entry, as far as they are known.
struct ConsistencyCheckRound: Hashable, Sendable {
  /// A member, and its digest.
  struct MemberDigest: Hashable, Sendable {
    let node: NodeID
    let isVoter: Bool
    /// The digest of the member's state; empty while it is unknown.
    var digest: Bytes = []
    /// The version that computed the digest.
    var version = ""
  }

  /// The entry that asked for the check.
  let entry: EntryID
  /// The time in the log at that entry.
  let time: UInt64
  /// All members as of that entry.
  private(set) var answers: [MemberDigest]

  init(at entry: EntryID, time: UInt64, among configuration: Configuration) {
    self.entry = entry
    self.time = time
    answers = configuration.members.map { MemberDigest(node: $0.id, isVoter: configuration.isVoter($0.id)) }
  }

  /// Whether every member has answered.
  var isComplete: Bool { answers.allSatisfy { !$0.digest.isEmpty } }

  /// Whether two of the known digests differ.
  var differs: Bool {
    let digests = answers.map(\.digest).filter { !$0.isEmpty }
    return digests.contains { $0 != digests.first }
  }

  /// Whether all members are known to agree.
  var isPassed: Bool { isComplete && !differs }

  /// Returns whether a member still owes its digest.
  func awaits(_ node: NodeID) -> Bool { answers.contains { $0.node == node && $0.digest.isEmpty } }

  /// Returns whether a majority of all voters agree on a digest other than that of `node`. Returns nil if no
  /// digest has such a majority, or that of `node` is unknown.
  func outvotes(_ node: NodeID) -> Bool? {
    let votes = answers.filter(\.isVoter).map(\.digest)
    guard let own = answers.first(where: { $0.node == node })?.digest, !own.isEmpty,
      let agreed = votes.first(where: { vote in !vote.isEmpty && 2 * votes.count { $0 == vote } > votes.count
      })
    else { return nil }
    return own != agreed
  }

  /// Records a member's digest, unless one is known.
  mutating func record(_ digest: Bytes, of node: NodeID, version: String) {
    guard let place = answers.firstIndex(where: { $0.node == node && $0.digest.isEmpty }) else { return }
    (answers[place].digest, answers[place].version) = (digest, version)
  }
}

extension ConsistencyCheckRound: ByteCodable {
  func encode(into writer: inout ByteWriter) {
    entry.encode(into: &writer)
    writer.write(time)
    writer.write(UInt32(answers.count))
    for answer in answers {
      writer.write(answer.node.rawValue)
      writer.write(answer.isVoter)
      writer.write(answer.digest)
      writer.write(answer.version)
    }
  }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    entry = try EntryID(from: &reader)
    time = try reader.readUInt64()
    let count = Int(try reader.readUInt32())
    guard (1...Configuration.memberLimit).contains(count) else {
      throw MalformedBytes("a verification has an invalid number of members: \(count)", offset: reader.offset)
    }
    answers = []
    for _ in 0..<count {
      answers.append(
        MemberDigest(
          node: NodeID(try reader.readUInt64()), isVoter: try reader.readBool(),
          digest: try reader.readBytes(), version: try reader.readString()))
    }
  }
}

/// The checks that still matter. Members send each other their ledgers and merge them, in any order and any
/// number of times. Each draws its own conclusions, so nothing depends on a leader staying in office.
struct ConsistencyCheckTable: Hashable, Sendable {
  /// The newest check.
  private(set) var latest: ConsistencyCheckRound?
  /// The newest check that every member has answered.
  private(set) var complete: ConsistencyCheckRound?
  /// The newest check that found a difference, unless a later one has passed.
  ///
  /// Counter-example to forgetting it once the digests of a later check are equal: the member that differs is
  /// down during that check.
  private(set) var differing: ConsistencyCheckRound?

  init() {}

  /// The check that describes the difference while digests are still expected. Counter-example to the newest: an outvoted member
  /// restarts, and asks for a check. Until the last digest, no majority seems to agree, and that member may be chosen for a backup.
  var interimDifference: ConsistencyCheckRound? {
    guard let differing, let complete, complete.differs, complete.entry < differing.entry,
      differing.answers.allSatisfy({ differing.outvotes($0.node) == nil })
    else { return differing }
    return complete
  }

  /// The checks, oldest first. One of them may occur several times.
  var rounds: [ConsistencyCheckRound] {
    [complete, differing, latest].compactMap { $0 }.sorted { $0.entry < $1.entry }
  }

  /// The ledger without a check that has shown nothing so far.
  var conclusions: ConsistencyCheckTable {
    var ledger = ConsistencyCheckTable()
    for round in rounds where round.isComplete || round.differs { ledger.merge(round) }
    return ledger
  }

  /// Adds a check, or the digests in it that are new.
  mutating func merge(_ news: ConsistencyCheckRound) {
    var round = rounds.first { $0.entry == news.entry } ?? news
    for answer in news.answers { round.record(answer.digest, of: answer.node, version: answer.version) }
    func isNewest(after known: ConsistencyCheckRound?) -> Bool { round.entry >= known?.entry ?? .zero }
    if isNewest(after: latest) { latest = round }
    if round.isComplete, isNewest(after: complete) { complete = round }
    if round.differs, isNewest(after: differing) { differing = round }
    if let complete, complete.isPassed, complete.entry > differing?.entry ?? .zero { differing = nil }
  }
}

extension ConsistencyCheckTable: ByteCodable {
  func encode(into writer: inout ByteWriter) {
    latest.encode(into: &writer)
    (complete == latest ? nil : complete).encode(into: &writer)
    (differing == latest ? nil : differing).encode(into: &writer)
  }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    for _ in 0..<3 {
      if let round = try ConsistencyCheckRound?(from: &reader) { merge(round) }
    }
  }
}

/// The knowledge about checks that a node keeps across restarts.
struct StoredConsistencyCheckState: Hashable, Sendable {
  var ledger = ConsistencyCheckTable()
  /// Whether this node was outvoted in the last check that had a majority and this node's digest.
  var isOutvoted = false
  /// The entry of that check.
  private var judgedAt = EntryID.zero

  init(isOutvoted: Bool = false) { self.isOutvoted = isOutvoted }

  /// Adds checks to the ledger of `node`, oldest first.
  mutating func merge(_ rounds: [ConsistencyCheckRound], on node: NodeID) {
    for news in rounds {
      ledger.merge(news)
      for round in ledger.rounds where round.entry >= judgedAt {
        if let verdict = round.outvotes(node) { (isOutvoted, judgedAt) = (verdict, round.entry) }
      }
    }
  }

  /// The part that is worth a write to the disk.
  var lasting: StoredConsistencyCheckState {
    var record = self
    record.ledger = ledger.conclusions
    return record
  }
}

extension StoredConsistencyCheckState: ByteCodable {
  func encode(into writer: inout ByteWriter) {
    writer.write(isOutvoted)
    judgedAt.encode(into: &writer)
    ledger.encode(into: &writer)
  }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    isOutvoted = try reader.readBool()
    judgedAt = try EntryID(from: &reader)
    ledger = try ConsistencyCheckTable(from: &reader)
  }
}
