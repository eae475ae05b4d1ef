import RaftCore
import RaftTransport

extension FrameKind {
  /// A member notifies an initial member that their cluster was bootstrapped.
  static let founded = FrameKind(rawValue: 18)
  /// A node without a cluster asks a member to let it join. A learner asks for its vote.
  static let join = FrameKind(rawValue: 19)
  /// The member's response to a join request.
  static let joinReply = FrameKind(rawValue: 20)
  /// A member asks the leader to remove it.
  static let leave = FrameKind(rawValue: 21)
  /// A member notifies a node that it was removed.
  static let removed = FrameKind(rawValue: 22)
  /// A stopping node reports the reason.
  static let lastWords = FrameKind(rawValue: 23)
  /// The leader informs a member that a new node may join.
  static let joinPermission = FrameKind(rawValue: 26)
}

/// A node's last message before it stops. With it, the other members can report why the node doesn't respond.
/// It is meant for operators, and the protocol doesn't depend on it.
struct ShutdownNotice: ByteCodable, Hashable {
  /// Whether the store failed. Otherwise the node was shut down cleanly.
  var isFailure: Bool
  /// The reason in words, on one line.
  var reason: String

  /// The maximum length in bytes. Longer text is truncated.
  static let bytesMax = 512

  init(isFailure: Bool, reason: String) {
    self.isFailure = isFailure
    let line = reason.unicodeScalars.map { $0.properties.generalCategory == .control ? " " : String($0) }
    var text = ""
    for piece in line where text.utf8.count + piece.utf8.count <= Self.bytesMax { text += piece }
    self.reason = text
  }

  func encode(into writer: inout ByteWriter) {
    writer.write(isFailure ? 2 : 1 as UInt8)
    writer.write(reason)
  }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    let kind = try reader.readUInt8()
    guard kind == 1 || kind == 2 else {
      throw MalformedBytes("the kind of a shutdown notice must be 1 or 2, not \(kind)", offset: 0)
    }
    // Input from the network is sanitized like output.
    self.init(isFailure: kind == 2, reason: try reader.readString())
  }
}

/// A notice to a node that its cluster has removed it, in case it missed that.
///
/// The node accepts the notice only if the configuration is at least as new as the one it knows. A member
/// that lags behind has a configuration that doesn't include a new member *yet*.
struct RemovedNotice: ByteCodable, Hashable {
  /// The index of the committed configuration that doesn't include the node.
  var index: LogIndex

  init(index: LogIndex) { self.index = index }

  func encode(into writer: inout ByteWriter) { writer.write(index.rawValue) }

  init(from reader: inout ByteReader) throws(MalformedBytes) { index = LogIndex(try reader.readUInt64()) }
}

/// A joining node's description of itself.
struct JoinRequest: ByteCodable, Hashable {
  var member: Member
  /// The member that the node was until it moved its data aside.
  var predecessor: NodeID?

  init(member: Member) { self.member = member }

  func encode(into writer: inout ByteWriter) {
    member.encode(into: &writer)
    if let predecessor { writer.write(predecessor.rawValue) }
  }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    member = try Member(from: &reader)
    if reader.remaining >= 8 { predecessor = NodeID(try reader.readUInt64()) }
  }
}

/// The response to a joining node. The node repeats its request until it votes, so a lost response does no
/// harm.
enum JoinReply: ByteCodable, Hashable {
  /// The node is a member of this cluster, with this configuration.
  case admitted(ClusterID, Configuration)
  /// The leader is at this address. Ask there.
  case ask(address: String)
  /// The node can't join right now, for this reason. Ask again.
  case wait(reason: String)
  /// The node can't join until an operator intervenes.
  case refused(reason: String)

  /// The reason to wait that a member without a leader gives.
  static let noLeader = "no leader is known"

  func encode(into writer: inout ByteWriter) {
    switch self {
    case .admitted(let cluster, let configuration):
      writer.write(1 as UInt8)
      writer.write(cluster.rawValue)
      configuration.encode(into: &writer)
    case .ask(let address):
      writer.write(2 as UInt8)
      writer.write(address)
    case .wait(let reason):
      writer.write(3 as UInt8)
      writer.write(reason)
    case .refused(let reason):
      writer.write(4 as UInt8)
      writer.write(reason)
    }
  }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    switch try reader.readUInt8() {
    case 1:
      let cluster = ClusterID(try reader.readUInt64())
      guard cluster.rawValue != 0 else { throw MalformedBytes("cluster id 0 is reserved", offset: 1) }
      self = .admitted(cluster, try Configuration(from: &reader))
    case 2: self = .ask(address: try reader.readString())
    case 3: self = .wait(reason: try reader.readString())
    case 4: self = .refused(reason: try reader.readString())
    case let kind: throw MalformedBytes("the kind of a join reply must be 1 to 4, not \(kind)", offset: 0)
    }
  }
}
