/// The departure of a standby with some of the data, as a cluster of its own. See Docs/internals/membership.md.
///
/// Each step is a configuration entry with this record, which the state machine applies too. So one log orders the steps and the
/// commands, and any leader can go on.
package struct Split: Hashable, Sendable {
  package enum Phase: UInt8, Sendable {
    /// Nobody serves the data that moves. The site waits until every standby knows that.
    case frozen = 1
    /// The site leaves. Its logs end with this entry, so all its nodes begin the child with the same state.
    case forking
    /// Another site has failed over meanwhile, and doesn't know whether this one has left.
    case orphaned
    /// The site can't leave any more, and the data is served again.
    case abandoned
    /// An operator has given up a site that may have left, and the data is served again.
    case forced
    /// The child has committed, and the parent deletes the data.
    case moved
    /// The child has committed, although the parent has gone on with the data. The parent stops serving its copy, and keeps it.
    case contested
    /// This cluster is the child.
    case taken
  }

  package static var labelsMax: Int { 64 }

  /// The cluster's time at the beginning, in milliseconds since 1970.
  package let id: UInt64
  package let parent: ClusterID
  /// The site that leaves, and the one that was active at the beginning.
  package let site: String
  package let formerSite: String
  /// The state machine's names for the data that moves. The protocol only carries them.
  package let labels: [String]
  /// The members of the site. They can't change before the end, or two majorities of them could disagree.
  package let members: [Member]
  package var phase = Phase.frozen
  /// The index of the entry with ``Phase/forking``; 0 before that.
  package var index = LogIndex.zero

  package init(
    id: UInt64, of parent: ClusterID, by site: String, from formerSite: String, labels: [String],
    members: [Member]
  ) {
    (self.id, self.parent, self.site, self.formerSite) = (id, parent, site, formerSite)
    (self.labels, self.members) = (labels, members)
  }

  package var fork: Fork { Fork(of: parent, by: site, from: formerSite, split: id) }

  /// Whether the data that moves is frozen.
  package var isOpen: Bool { phase == .frozen || phase == .forking || phase == .orphaned }
  /// Whether the site is known to be a cluster of its own.
  package var isCommitted: Bool { phase == .moved || phase == .contested || phase == .taken }

  package func includes(_ node: NodeID) -> Bool { members.contains { $0.id == node } }

  package func entering(_ next: Phase) -> Split {
    var split = self
    split.phase = next
    return split
  }

  /// Returns the record for the child of a failover. If the site itself takes over, no majority of it is left for the split.
  func after(_ failover: Fork) -> Split {
    isOpen ? entering(failover.site == site ? .abandoned : .orphaned) : self
  }
}

extension Configuration {
  /// Returns the last entry that a member may get; nil if there is no limit.
  ///
  /// Counter-example to no limit: one node of the site applies a few entries more than the others, and is down when they elect their
  /// leader. It can't undo those, and must be copied again.
  func lastIndex(for member: NodeID) -> LogIndex? {
    sites.split.flatMap { $0.phase == .forking && $0.includes(member) ? $0.index : nil }
  }

  /// Returns whether a node is no member because its site has become a cluster of its own.
  package func hasSplitOff(_ node: NodeID) -> Bool {
    sites.split.map { $0.isCommitted && $0.phase != .taken && $0.includes(node) } ?? false
  }

  /// Returns whether a successor would change what an unfinished split relies on.
  package func disturbsSplit(by next: Configuration) -> Bool {
    guard let split = sites.split, split.isOpen, next.sites.split?.isOpen == true else { return false }
    return next.members(of: split.site) != members(of: split.site) || next.activeSite != activeSite
  }
}

extension Split: ByteCodable {
  package func encode(into writer: inout ByteWriter) {
    for number in [id, parent.rawValue, index.rawValue] { writer.write(number) }
    writer.write(phase.rawValue)
    writer.write(site)
    writer.write(formerSite)
    writer.write(UInt32(labels.count))
    for label in labels { writer.write(label) }
    writer.write(UInt32(members.count))
    for member in members { member.encode(into: &writer) }
  }

  package init(from reader: inout ByteReader) throws(MalformedBytes) {
    (id, parent) = (try reader.readUInt64(), ClusterID(try reader.readUInt64()))
    index = LogIndex(try reader.readUInt64())
    guard id != 0, let phase = Phase(rawValue: try reader.readUInt8()) else {
      throw MalformedBytes("a split needs an ID, and a phase from 1 to 8", offset: reader.offset)
    }
    (self.phase, site, formerSite) = (phase, try reader.readString(), try reader.readString())
    var (labels, members) = ([String](), [Member]())
    for _ in 0..<(try reader.readCount(elementBytes: 4)) { labels.append(try reader.readString()) }
    for _ in 0..<(try reader.readCount(elementBytes: 14)) { members.append(try Member(from: &reader)) }
    guard labels.count <= Self.labelsMax, members.count <= Configuration.memberLimit else {
      throw MalformedBytes("a split has too many labels or members", offset: reader.offset)
    }
    (self.labels, self.members) = (labels, members)
  }
}
