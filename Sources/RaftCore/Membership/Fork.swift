/// The step by which a standby becomes a new cluster, the *child*, in a failover or a ``Split``. The nodes keep their logs and IDs.
/// The first entry of the child's first leader is a configuration with this record.
package struct Fork: Hashable, Sendable {
  package let parent: ClusterID
  /// The site that takes over, and the one that was active.
  package let site: String
  package let formerSite: String
  /// The ID of the split; 0 for a failover, which replaces the parent.
  package let split: UInt64
  /// The commit index of that leader when it was elected.
  package var committed = LogIndex.zero
  /// The last entry that the child has from the parent.
  package var base = EntryID.zero
  /// The cluster's time at the election, in milliseconds since 1970.
  package var time: UInt64 = 0
  /// That leader's random number, which tells a failover from a drill of the same site. It is 0 in a split, whose ID does that,
  /// in forks from before feature level 12, and until a node knows which attempt has committed.
  package var nonce: UInt64 = 0

  /// The number of forks that a cluster remembers. It can't fence an older ancestor.
  package static var rememberedMax: Int { 8 }

  package init(of parent: ClusterID, by site: String, from formerSite: String, split: UInt64 = 0) {
    (self.parent, self.site, self.formerSite, self.split) = (parent, site, formerSite, split)
  }

  package var isSplit: Bool { split != 0 }

  /// The child's ID until the fork has committed. All attempts of one site have the same. They are thereby campaigns in one
  /// cluster, of which Raft lets only one commit.
  package var provisionalChild: ClusterID {
    let seed = RandomSource.mix(parent.rawValue) &+ split
    return ClusterID(max(RandomSource.mix(site.utf8, into: seed), 1))
  }

  /// The child's lasting ID.
  package var child: ClusterID {
    nonce == 0 ? provisionalChild : ClusterID(max(RandomSource.mix(provisionalChild.rawValue ^ nonce), 1))
  }

  /// Returns whether the child's log is known to have an entry that the parent has committed.
  package func includes(_ entry: EntryID) -> Bool {
    entry.index <= committed || entry.term == base.term && entry.index <= base.index
  }
}

/// A node's part in the latest fork that it knows. The node stores it with its identity, and shows it in its handshakes.
package struct ForkStanding: Hashable, Sendable {
  package enum Phase: UInt8, Sendable {
    /// The node has left the parent for good, and doesn't know whether the fork has committed.
    case sealed = 1
    /// The same, while an operator's request runs at this node. Only then may the site's other nodes follow it into a failover.
    case inviting
    case committed
    /// The node's cluster has been replaced, or its site has split off without it. The node serves nothing.
    case fenced
  }

  package var phase: Phase
  /// The forks that lead to the newest cluster, oldest first, and never empty. While the node is sealed, the last one's
  /// ``Fork/base`` is the node's own last committed entry.
  package let forks: [Fork]

  package init(_ phase: Phase, after earlier: [Fork], _ latest: Fork) {
    (self.phase, forks) = (phase, earlier.suffix(Fork.rememberedMax - 1) + [latest])
  }

  /// Returns nil if there are no forks.
  package init?(_ phase: Phase, _ forks: [Fork]) {
    guard let latest = forks.last else { return nil }
    self.init(phase, after: forks.dropLast(), latest)
  }

  package var latest: Fork { forks[forks.count - 1] }
  package var isUnfinished: Bool { phase == .sealed || phase == .inviting }
}

extension Fork {
  /// The bit in the count of a list that says that each fork ends with its nonce.
  private static var noncesFlag: UInt8 { 0x80 }

  private func encode(into writer: inout ByteWriter) {
    writer.write(parent.rawValue)
    writer.write(site)
    writer.write(formerSite)
    writer.write(split)
    writer.write(committed.rawValue)
    base.encode(into: &writer)
    writer.write(time)
  }

  private init(from reader: inout ByteReader) throws(MalformedBytes) {
    self.init(
      of: ClusterID(try reader.readUInt64()), by: try reader.readString(), from: try reader.readString(),
      split: try reader.readUInt64())
    committed = LogIndex(try reader.readUInt64())
    base = try EntryID(from: &reader)
    time = try reader.readUInt64()
  }

  static func write(_ forks: [Fork], into writer: inout ByteWriter) {
    let hasNonces = forks.contains { $0.nonce != 0 }
    writer.write(UInt8(forks.count) | (hasNonces ? noncesFlag : 0))
    for fork in forks {
      fork.encode(into: &writer)
      if hasNonces { writer.write(fork.nonce) }
    }
  }

  static func readList(from reader: inout ByteReader) throws(MalformedBytes) -> [Fork] {
    let head = try reader.readUInt8()
    let count = head & ~noncesFlag
    guard count <= rememberedMax else {
      throw MalformedBytes("\(count) forks are too many", offset: reader.offset)
    }
    var forks: [Fork] = []
    for _ in 0..<count {
      var fork = try Fork(from: &reader)
      if head & noncesFlag != 0 { fork.nonce = try reader.readUInt64() }
      forks.append(fork)
    }
    return forks
  }
}

extension ForkStanding: ByteCodable {
  package func encode(into writer: inout ByteWriter) {
    writer.write(phase.rawValue)
    Fork.write(forks, into: &writer)
  }

  package init(from reader: inout ByteReader) throws(MalformedBytes) {
    guard let phase = Phase(rawValue: try reader.readUInt8()),
      let standing = Self(phase, try Fork.readList(from: &reader))
    else { throw MalformedBytes("a fork needs a phase from 1 to 4, and a record", offset: reader.offset) }
    self = standing
  }
}
