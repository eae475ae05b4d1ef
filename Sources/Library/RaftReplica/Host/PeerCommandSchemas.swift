import RaftCore
import RaftStore
import RaftSystem
import RaftText
import RaftTransport
import Synchronization

/// The ``CommandSchema`` that each peer has last announced. It rejects the commands of which a member would lose a part.
///
/// The file `SCHEMAS` keeps them. Counter-example to knowing only connected peers: a member with the old code is down while
/// the others are upgraded. They accept a new field, and it returns, drops that field, and takes a snapshot.
final class PeerCommandSchemas: Sendable {
  private struct Peer: Equatable {
    let id: NodeID
    let address: String
    /// The version of its state machine.
    let version: UInt32
    let schema: CommandSchema
  }

  private struct AllPeerSchemas {
    /// The peers, with the latest change last. One that isn't a member may be about to join.
    var peers: [Peer] = []
    var members: [NodeID] = []
    /// The version of the cluster's state machine.
    var version: UInt32 = 1
    /// The members whose schema isn't this node's.
    var differing: [Peer] = []
    var save: (@Sendable (String) -> Void)?
  }

  private static let peersMax = 2 * Configuration.memberLimit

  private let own: CommandSchema
  private let ownVersion: UInt32
  private let state = Mutex(AllPeerSchemas())
  /// It spares each command the lock, except during an upgrade.
  private let isMixed = Atomic(false)

  /// Returns nil unless the state machine is `Codable`.
  init?(
    for machine: MachineTraits, _ options: ReplicaOptions, directory: String?, disk: DiskQueue,
    notices: ObserverBroadcaster<CheckNotice>
  ) {
    guard let bytes = options.commandSchema, let type = machine.commandType else {
      return nil
    }
    (own, ownVersion) = (CommandSchema(of: type), options.machineVersion)
    let warn: @Sendable (String) -> Void = {
      notices.send(
        CheckNotice(kind: .warning, description: "\($0), so an upgrade may lose a new field of a command"))
    }
    if bytes.count > LocalIdentity.commandSchemaBytesMax {
      warn("the names in this program's commands are too many to tell its peers")
    }
    guard let directory else { return }
    let path = "\(directory)/SCHEMAS"
    resume(from: FileSystemCalls.text(of: path, upTo: 16 << 20) ?? "") { text in
      disk.use { _ throws(StoreError) in
        try PrivateFile.replace(path, with: text)
      } then: { result in
        if case .failure(let error) = result { warn("\(error)") }
      }
    }
  }

  /// Whether some member has another schema than this node.
  var hasDifferences: Bool { isMixed.load(ordering: .relaxed) }

  /// Reads what an earlier process has saved, and passes all changes to `save`. It skips a damaged line, which the next
  /// handshake replaces.
  func resume(from text: String, save: @escaping @Sendable (String) -> Void) {
    let peers = text.split(separator: "\n").compactMap { line -> Peer? in
      let words = line.split(separator: " ")
      guard words.count == 4, let id = UInt64(words[0]), id > 0, let version = UInt32(words[2]),
        let schema = Bytes(hexadecimal: words[3]).flatMap({ CommandSchema($0) })
      else { return nil }
      return Peer(id: NodeID(id), address: String(words[1]), version: version, schema: schema)
    }
    update { ($0.peers, $0.save) = (peers, save) }
  }

  /// Notes the handshake of a peer. One that announces no schema keeps its last one.
  func note(_ identity: LocalIdentity) {
    guard let schema = identity.commandSchema.flatMap({ CommandSchema($0) }) else {
      // A peer with this code can't announce it either. Its last schema would reject the new fields for good.
      if own.bytes.count > LocalIdentity.commandSchemaBytesMax {
        update { $0.peers.removeAll { $0.id == identity.node } }
      }
      return
    }
    let peer = Peer(
      id: identity.node, address: identity.address, version: identity.machineVersion, schema: schema)
    guard !state.withLock({ $0.peers.contains(peer) }) else { return }
    update { state in
      state.peers.removeAll { $0.id == peer.id }
      state.peers.append(peer)
      guard state.peers.count > Self.peersMax else { return }
      state.peers.remove(at: state.peers.firstIndex { !state.members.contains($0.id) } ?? 0)
    }
    let (peers, save) = state.withLock { ($0.peers, $0.save) }
    save?(
      peers.map { "\($0.id.rawValue) \($0.address) \($0.version) \($0.schema.bytes.hexadecimalText)\n" }
        .joined())
  }

  func note(_ configuration: Configuration?) {
    let members = configuration?.members.map(\.id) ?? []
    let version = configuration?.machineVersion ?? 1
    guard state.withLock({ $0.members != members || $0.version != version }) else { return }
    update { ($0.members, $0.version) = (members, version) }
  }

  private func update(_ change: (inout AllPeerSchemas) -> Void) {
    state.withLock { state in
      change(&state)
      // Once the cluster has reached this node's version, all members have been upgraded. Counter-example to awaiting their
      // handshakes: this node was down while a peer was upgraded, and rejects a new field until it has met that peer again.
      let lowest = state.version >= ownVersion ? ownVersion : 0
      state.differing = state.peers.filter {
        state.members.contains($0.id) && $0.version >= lowest && $0.schema != own
      }
      isMixed.store(!state.differing.isEmpty, ordering: .relaxed)
    }
  }

  /// Returns the reason to reject a command; nil if there is none. Any thread may call this.
  ///
  /// - Parameter version: The version that the command needs. A member below it already holds the command back.
  @inline(never)
  func rejection(of command: some ByteCodable, version: Int) -> UnsupportedCommandError? {
    for peer in state.withLock({ $0.differing }) where version <= peer.version {
      guard let field = own.field(setIn: command, unknownTo: peer.schema) else { continue }
      return UnsupportedCommandError(field: field, member: peer.address)
    }
    return nil
  }
}
