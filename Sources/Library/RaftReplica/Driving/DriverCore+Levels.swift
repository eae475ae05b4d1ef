import RaftCore
import RaftStore
import RaftTransport

// Feature levels and versions of the state machine: what this node supports, and what all members support.

extension DriverCore {
  /// The level that all members are known to support, because it is committed.
  var committedLevel: UInt8 {
    node.configuration(at: node.commitIndex)?.configuration.level ?? FeatureLevel.lowest
  }

  /// Whether the applied state has reached the level from which requests are served. Until then, they wait.
  var isLevelServed: Bool { mutating get { appliedLevel >= FeatureLevel.lowestServed } }

  /// The version of the state machine that all members are known to run.
  var committedVersion: UInt32 { node.configuration(at: node.commitIndex)?.configuration.machineVersion ?? 1 }

  /// Returns the members that don't support a level that this node supports, or haven't reported theirs.
  private func members(below level: UInt8) -> [Member] {
    node.configuration.members.filter {
      ($0.id == id ? options.announcedLevel : links.level(of: $0.id) ?? 0) < level
    }
  }

  /// Raises the cluster's level if this node leads and all members support a higher one.
  ///
  /// This is a configuration change, and there is only one at a time. Therefore, no node with a lower level
  /// can join in the meantime.
  mutating func raiseLevel() {
    let level = node.configuration.level
    guard node.isLeader else { return }
    guard level >= FeatureLevel.lowestServed else { return raiseToServedLevel() }
    raiseVersion()
    guard options.announcedLevel > level else { return }
    let common = node.configuration.members.reduce(options.announcedLevel) { lowest, member in
      member.id == id ? lowest : min(lowest, links.level(of: member.id) ?? 0)
    }
    // If the change can't start now, the leader tries again later.
    if common > level, isCheckedForRaise() {
      _ = try? node.changeConfiguration([.raiseLevel(common)], into: &outputs)
    }
  }

  /// Raises the level of a cluster from an earlier version. This waits for no absent member and for no check, because the
  /// cluster serves nothing until then, and may have lost a member for good.
  ///
  /// Nodes that announce a lower level fail the handshake, so every node that stores the entry can read it. A member that
  /// returns with an old version gets no link, and can't win an election without a vote from the majority that has the entry.
  private mutating func raiseToServedLevel() {
    // A program's own transport may skip the handshake's rules.
    let levels = node.configuration.members.compactMap { links.level(of: $0.id) }
    guard levels.allSatisfy({ $0 >= FeatureLevel.lowestServed }) else { return }
    _ = try? node.changeConfiguration([.raiseLevel(FeatureLevel.lowestServed)], into: &outputs)
  }

  /// Raises the version of the cluster's state machine if all members run a higher one, like the level.
  private mutating func raiseVersion() {
    let current = node.configuration.machineVersion
    guard options.announcedVersion > current else { return }
    let common = node.configuration.members.reduce(options.announcedVersion) { lowest, member in
      member.id == id ? lowest : min(lowest, links.version(of: member.id))
    }
    if common > current { _ = try? node.changeConfiguration([], machineVersion: common, into: &outputs) }
  }

  /// Adds the known levels to a status.
  func addLevel(to status: inout NodeStatus) {
    status.level = node.configuration.level
    status.heldLevel = options.heldLevel
    status.machineVersion = Int(node.configuration.machineVersion)
    if options.featureLevel > status.level {
      status.levelHeldBackBy = members(below: options.featureLevel).map(\.address)
    }
  }

  /// Records that a committed entry can't be read, so the node must stop before it. Counter-example to
  /// skipping it: the state of this node would differ from that of all others forever.
  mutating func stop(at index: LogIndex, because reason: String) {
    obstacle = .tooNew(
      "entry \(index) of the log cannot be read: \(reason). Install the version that the other "
        + "nodes run, and restart this node with the same command: it resumes where it stopped")
  }

  /// Returns whether this version can read the snapshot that a message announces, if any.
  mutating func canInstall(_ received: ReceivedMessage) -> Bool {
    received.configuration.map { canFollow($0) } ?? true
  }

  /// Returns whether this node can apply the entries under a configuration. If not, it stops.
  private mutating func canFollow(_ indexed: IndexedConfiguration) -> Bool {
    let reason = indexed.configuration.obstacle(
      reading: options.featureLevel, running: options.machineVersion)
    guard let reason else { return true }
    stop(at: indexed.index, because: reason)
    return false
  }

  /// Tells an applier the version of the state that it was loaded with, which only the configuration records.
  mutating func resumeVersion(
    of applier: inout any AnyApplier, from configuration: IndexedConfiguration?
  ) {
    guard let configuration, canFollow(configuration) else { return }
    applier.version = configuration.configuration.machineVersion
  }
}

extension Driver {
  /// Whether the applied state has reached the level from which requests are served.
  var isLevelServed: Bool { mutating get { core.isLevelServed } }

  /// Whether nothing in the log shows that the cluster has reached that level. A node that has joined replays older
  /// configurations, but starts from the one that admitted it.
  var precedesServedLevel: Bool {
    let admitted = node.configuration(at: .zero)?.configuration
    return max(node.configuration.level, admitted?.level ?? 0) < FeatureLevel.lowestServed
  }
}
