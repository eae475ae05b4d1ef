import RaftCore
import RaftTransport

extension FrameKind {
  /// A ``FailoverMessage``.
  static let failover = FrameKind(rawValue: 60)
}

/// What a node of a standby tells the coordinator of a failover.
package struct SurvivorReport: Hashable, Sendable {
  package let node: NodeID
  package let term: Term
  /// The node's `logOutline`, which is never empty.
  private let outline: [EntryID]
  /// Whether the log has an entry of the fork's child.
  private let hasForkEntry: Bool
  /// The votes that the node needs. It may know more members of its site than the coordinator does.
  private let quorum: Int
  /// Whether the node has got its first data, and so knows the members of its site.
  var hasJoined = true
  var hearsLeader = false
  /// The time until the node may leave its cluster, in milliseconds.
  var waitMilliseconds: UInt64 = 0
  /// The reason why it may not leave at all.
  var obstacle: String?

  package init(_ log: borrowing RaftNode<Bytes>) {
    (node, term, outline) = (log.id, log.term, log.logOutline)
    quorum = log.configuration.members(of: log.configuration.member(log.id)?.site).count / 2 + 1
    hasForkEntry = log.forkChild != nil && !log.lacksForkEntry
  }

  package var committed: EntryID { outline[0] }
  private var last: EntryID { outline[outline.count - 1] }

  /// Returns whether the log has an entry that another node knows to be committed.
  private func contains(_ entry: EntryID) -> Bool {
    entry.index <= committed.index || outline.first { $0.index >= entry.index }?.term == entry.term
  }

  /// Returns the node that should lead the child; nil if none of them can.
  ///
  /// That is the one with the newest log, among those that have all that any node has applied. The newest log alone may end with a
  /// deposed leader's entries, or be that of an attempt that was given up long ago.
  package static func source(among reports: [SurvivorReport], quorum: Int) -> NodeID? {
    let complete = reports.filter { candidate in reports.allSatisfy { candidate.contains($0.committed) } }
    // An earlier attempt may have committed. It must then be finished, even without a node that was absent, and has more.
    return best(of: complete, among: reports, quorum: quorum)
      ?? best(of: reports.filter(\.hasForkEntry), among: reports, quorum: quorum)
  }

  /// Returns the candidate with the newest log, among those that a majority would both elect and follow.
  private static func best(of candidates: [SurvivorReport], among reports: [SurvivorReport], quorum: Int)
    -> NodeID?
  {
    candidates.filter { candidate in
      let followers = reports.filter { candidate.contains($0.committed) }
      return candidate.hasJoined
        && followers.count { !$0.hasForkEntry || $0.last <= candidate.last } >= max(quorum, candidate.quorum)
    }.max { ($0.last, $0.node) < ($1.last, $1.node) }?.node
  }
}

extension SurvivorReport: ByteCodable {
  package func encode(into writer: inout ByteWriter) {
    writer.write(node.rawValue)
    writer.write(term.rawValue)
    writer.write(UInt32(outline.count))
    for entry in outline { entry.encode(into: &writer) }
    for flag in [hasForkEntry, hasJoined, hearsLeader] { writer.write(flag) }
    writer.write(UInt8(clamping: quorum))
    writer.write(waitMilliseconds)
    obstacle.encode(into: &writer)
  }

  package init(from reader: inout ByteReader) throws(MalformedBytes) {
    (node, term) = (NodeID(try reader.readUInt64()), Term(try reader.readUInt64()))
    var entries: [EntryID] = []
    for _ in 0..<(try reader.readCount(elementBytes: 16)) { entries.append(try EntryID(from: &reader)) }
    guard !entries.isEmpty else {
      throw MalformedBytes("the outline of a log is empty", offset: reader.offset)
    }
    outline = entries
    (hasForkEntry, hasJoined, hearsLeader) = (
      try reader.readBool(), try reader.readBool(), try reader.readBool()
    )
    quorum = Int(try reader.readUInt8())
    waitMilliseconds = try reader.readUInt64()
    obstacle = try String?(from: &reader)
  }
}

/// A message between the coordinator of a failover and a node of its site.
enum FailoverMessage: ByteCodable, Hashable {
  case ask
  case report(SurvivorReport)
  /// The receiver shall campaign, in a later term than this.
  case campaign(after: Term)

  func encode(into writer: inout ByteWriter) {
    switch self {
    case .ask: writer.write(1 as UInt8)
    case .report(let report):
      writer.write(2 as UInt8)
      report.encode(into: &writer)
    case .campaign(let term):
      writer.write(3 as UInt8)
      writer.write(term.rawValue)
    }
  }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    switch try reader.readUInt8() {
    case 1: self = .ask
    case 2: self = .report(try SurvivorReport(from: &reader))
    case 3: self = .campaign(after: Term(min(try reader.readUInt64(), 2 * FirstTermAfterRecovery.highest)))
    case let kind:
      throw MalformedBytes("the kind of a failover message must be 1 to 3, not \(kind)", offset: 0)
    }
  }
}
