import RaftCore
import RaftStore
import RaftTransport

// The declarations of version 0.2 that have changed since. The overloads are disfavored, so that a call that
// fits today's declaration gets that one, without a warning.

/// A node's view of itself and its cluster.
@_documentation(visibility: package)
@available(*, deprecated, renamed: "NodeStatus")
public typealias ReplicaStatus = NodeStatus

@_documentation(visibility: package)
extension NodeStatus {
  /// The leader's knowledge of a member.
  @available(*, deprecated, message: "use the properties of `NodeStatus.MemberStatus`")
  public struct Progress: Hashable, Sendable {
    /// The highest index known to be durable on the member.
    public var matchIndex: LogIndex
    /// The way in which entries are sent. A member that is being probed also shows as `pipeline`.
    public var replication: PeerStatus.Replication
    /// Whether the member wouldn't delay commits if it voted.
    public var isCaughtUp: Bool
    /// The time since the member was last heard from, in milliseconds.
    public var silenceMilliseconds: UInt64
  }
}

@_documentation(visibility: package)
extension NodeStatus.MemberStatus {
  /// The leader's knowledge of this member; nil on other nodes, and for the leader itself.
  @available(*, deprecated, message: "use `matchIndex`, `snapshot`, `isCaughtUp` and `silenceMilliseconds`")
  public var progress: NodeStatus.Progress? {
    get {
      guard let matchIndex, let isCaughtUp, let silenceMilliseconds else { return nil }
      var replication = PeerStatus.Replication.pipeline
      if let snapshot {
        replication = snapshot.bytes.map { .snapshot(sent: snapshot.sentBytes, bytes: $0) } ?? .needsSnapshot
      }
      return NodeStatus.Progress(
        matchIndex: matchIndex, replication: replication, isCaughtUp: isCaughtUp,
        silenceMilliseconds: silenceMilliseconds)
    }
    set {
      matchIndex = newValue?.matchIndex
      isCaughtUp = newValue?.isCaughtUp
      silenceMilliseconds = newValue?.silenceMilliseconds
      switch newValue?.replication {
      case .needsSnapshot?: snapshot = NodeStatus.SnapshotTransfer()
      case .snapshot(let sent, let bytes)?:
        snapshot = NodeStatus.SnapshotTransfer()
        snapshot?.sentBytes = sent
        snapshot?.bytes = bytes
      case .probe?, .pipeline?, nil: snapshot = nil
      }
    }
  }
}

@_documentation(visibility: package)
extension SessionStamp {
  /// Creates the stamp of a session without an owner.
  @available(*, deprecated, message: "use the initializer with `owner`")
  @_disfavoredOverload
  public init(session: UInt64, sequence: UInt64, lowestUnacknowledged: UInt64) {
    self.init(session: session, sequence: sequence, lowestUnacknowledged: lowestUnacknowledged, owner: 0)
  }
}

@_documentation(visibility: package)
extension Replica {
  /// Starts a replica without security, which listens at its address.
  @available(*, deprecated, message: "use the method with `listeningAt` and `security`")
  @_disfavoredOverload
  public static func start(
    _ machine: Machine, at address: String, peers: [String] = [], store: ReplicaStore = .memory(),
    options: ReplicaOptions = ReplicaOptions(),
    clients: (@Sendable (Replica<Machine>, StreamConnection, Bytes) -> any StreamHandler)? = nil
  ) async throws -> Replica<Machine> {
    try await start(
      machine, at: address, listeningAt: nil, peers: peers, store: store, options: options, clients: clients)
  }

  /// Opens a session without an owner.
  @available(*, deprecated, message: "use `openSession(for:within:then:)`")
  @_disfavoredOverload
  public func openSession(
    within milliseconds: UInt64?, then handler: @escaping (Result<UInt64, ReplicaError>) -> Void
  ) {
    openSession(for: 0, within: milliseconds, then: handler)
  }

  /// Closes a session without an owner.
  @available(*, deprecated, message: "use `closeSession(_:of:within:then:)`")
  @_disfavoredOverload
  public func closeSession(
    _ id: UInt64, within milliseconds: UInt64?, then handler: @escaping (Result<Void, ReplicaError>) -> Void
  ) {
    closeSession(id, of: 0, within: milliseconds, then: handler)
  }
}

/// The file in which a node with the memory store records the other members.
@_documentation(visibility: package)
@available(*, deprecated, message: "a replica with `ReplicaStore.memory(hint:)` reads the file itself")
public struct MemberHint: Sendable {
  /// The path of the file.
  public let path: String
  /// The addresses of the other members; empty if there is no intact file.
  public let members: [String]

  /// Reads the file, if it exists.
  public init(at path: String) throws(MemberHintError) {
    self.path = path
    do throws(StoreError) {
      members =
        try DisklessNodeMembershipFile(at: path, for: "").note?.former.members.filter { !$0.isEmpty } ?? []
    } catch {
      throw MemberHintError(reason: "\(error)")
    }
  }
}

/// A failure to read a ``MemberHint``.
@_documentation(visibility: package)
@available(*, deprecated, message: "`Replica.start` throws a `StoreError` instead")
public struct MemberHintError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The cause, in words.
  public let reason: String

  public var description: String { reason }
}
