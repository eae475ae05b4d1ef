import RaftCore

/// The first frame on a connection between nodes. In it, the dialer states its own identity and the node that
/// it expects to reach.
///
/// The node, boot number, target and traffic class are in the frame header, and everything else is in the
/// body. A body may be longer than described here, because later versions append fields and older nodes skip
/// them.
public struct Hello: Hashable, Sendable {
  /// The lowest protocol version that the dialer supports.
  public var versionLowest: UInt8 = WireVersion.lowest
  /// The highest protocol version that the dialer supports.
  public var versionHighest: UInt8 = WireVersion.highest
  /// The feature bits that the dialer offers.
  public var features: UInt64 = WireVersion.features
  /// The dialer.
  public var identity: LocalIdentity
  /// The traffic class of the connection.
  public var trafficClass: TrafficClass
  /// The node that the dialer expects to reach, or nil if it accepts any node.
  public var target: NodeID?

  /// States the address of the member that the dialer means to reach; nil for none. A digest of it takes the upper half of
  /// ``features``, which no acceptor chooses.
  ///
  /// Counter-example to a mere flag: an unrelated node gets the IP address of a member that has ended, and stops serving.
  mutating func claim(_ address: String?) {
    features = (features & ~Self.claimBits) | (address.map { Self.digest(ofClaimed: $0) } ?? 0)
  }

  /// Returns whether the dialer's cluster has a member with this address.
  func claims(_ address: String) -> Bool { (features & Self.claimBits) == Self.digest(ofClaimed: address) }

  private static let claimBits: UInt64 = 0xFFFF_FFFF_0000_0000

  private static func digest(ofClaimed address: String) -> UInt64 {
    (RandomSource.mix(address.utf8, into: 0) & claimBits) | 0x8000_0000_0000_0000
  }

  /// Creates a hello from `identity`.
  public init(identity: LocalIdentity, trafficClass: TrafficClass, target: NodeID? = nil) {
    self.identity = identity
    self.trafficClass = trafficClass
    self.target = target
  }
}

/// The acceptor's answer to an accepted ``Hello``. From here on, the dialer only sends and the acceptor only
/// reads.
public struct Welcome: Hashable, Sendable {
  /// The lowest protocol version that the acceptor supports.
  public var versionLowest: UInt8 = WireVersion.lowest
  /// The highest protocol version that the acceptor supports.
  public var versionHighest: UInt8 = WireVersion.highest
  /// The feature bits that the acceptor offers.
  public var features: UInt64 = WireVersion.features
  /// The acceptor.
  public var identity: LocalIdentity
  /// The version that the connection will use, which is the highest that both support.
  public var chosenVersion: UInt8
  /// The features that both offer.
  public var chosenFeatures: UInt64

  /// Creates a welcome from `identity`, with the negotiated version and features.
  public init(identity: LocalIdentity, chosenVersion: UInt8, chosenFeatures: UInt64) {
    self.identity = identity
    self.chosenVersion = chosenVersion
    self.chosenFeatures = chosenFeatures
  }
}

/// The reason why two nodes must not communicate.
public struct Refusal: Error, Hashable, Sendable, CustomStringConvertible {
  /// The kinds of reasons.
  public enum Code: UInt8, Hashable, Sendable, CaseIterable {
    /// The nodes are members of different clusters.
    case wrongCluster = 1
    /// The acceptor is not the node that the dialer asked for.
    case wrongNode = 2
    /// The nodes have no protocol version in common.
    case incompatibleVersion = 3
    /// The hello could not be read.
    case malformed = 4
    /// The acceptor is stopping.
    case stopping = 5
    /// The dialer and the acceptor have the same node id. Either a node dialed itself, or its store was
    /// copied.
    case sameNode = 6
    /// The dialer has not proven that it is a node of the cluster. It lacks the cluster's key or a
    /// certificate for its address.
    case notProven = 7
  }

  /// The kind of reason.
  public var code: Code
  /// The message for a person.
  public var message: String
  /// What the other node has said about its cluster, if that is the reason; nil if its version says nothing.
  package var peer: PeerCluster?
  /// Whether the refused node has dialed this one as a member of its own cluster.
  package var isClaim = false
  /// Whether this node has refused the other for its feature level. It isn't sent.
  package var isPeerOutdated = false

  /// What to do about a feature level that is too low.
  package static func adviceOnOldLevel(isInMemory: Bool) -> String {
    "finalize the upgrade on version 0.10 (all nodes run it without --hold-level), "
      + (isInMemory
        ? "because stopping all nodes would lose the data in their memory" : "or stop all nodes first")
  }

  /// A refusal is all that passes between the two sides of a failover, and this is how each learns of the other.
  package struct PeerCluster: Hashable, Sendable {
    package let id: ClusterID
    package let fork: ForkStanding?

    package init(_ id: ClusterID, fork: ForkStanding?) { (self.id, self.fork) = (id, fork) }

    init?(of identity: LocalIdentity) {
      guard let cluster = identity.cluster else { return nil }
      self.init(cluster, fork: identity.fork)
    }
  }

  /// Creates a refusal.
  public init(_ code: Code, _ message: String) {
    self.code = code
    self.message = message
  }

  /// The message.
  public var description: String { message }
}

// MARK: - Wire format

/// The limits of handshake frames. They restrict how much data a stranger can make a node buffer.
enum HandshakeLimits {
  /// The maximum size of a handshake frame, in bytes. It has twice the space needed for an address and as
  /// many initial members as a configuration has members.
  static let frameBytesMax = 40_960
  static let initialMembersMax = Configuration.memberLimit
  static let messageBytesMax = 1_024
}

extension Hello {
  /// Appends the hello as a complete frame.
  public func writeFrame(into writer: inout ByteWriter) {
    let header = FrameHeader(
      kind: .hello, trafficClass: trafficClass, target: target, sender: identity.node, boot: identity.boot)
    writer.writeFrame(header) {
      $0.write(versionLowest)
      $0.write(versionHighest)
      $0.write(features)
      identity.encodeBody(into: &$0)
    }
  }

  /// Reads a hello.
  ///
  /// - Throws: `MalformedBytes` if the frame is not a hello or a field is out of range.
  public init(_ frame: Frame) throws(MalformedBytes) {
    guard frame.header.kind == .hello else {
      throw MalformedBytes("the first frame is not a hello", offset: 5)
    }
    var reader = frame.bodyReader()
    versionLowest = try reader.readUInt8()
    versionHighest = try reader.readUInt8()
    features = try reader.readUInt64()
    identity = try LocalIdentity(frame.header, body: &reader, version: versionHighest)
    trafficClass = frame.header.trafficClass
    target = frame.header.target
  }
}

extension Welcome {
  /// Appends the welcome as a complete frame that answers `hello`.
  public func writeFrame(answering hello: Hello, into writer: inout ByteWriter) {
    let header = FrameHeader(
      kind: .welcome, trafficClass: hello.trafficClass, target: hello.identity.node, sender: identity.node,
      boot: identity.boot)
    writer.writeFrame(header) {
      $0.write(versionLowest)
      $0.write(versionHighest)
      $0.write(features)
      $0.write(chosenVersion)
      $0.write(chosenFeatures)
      identity.encodeBody(into: &$0)
    }
  }

  /// Reads a welcome.
  ///
  /// - Throws: `MalformedBytes` if the frame is not a welcome or a field is out of range.
  public init(_ frame: Frame) throws(MalformedBytes) {
    guard frame.header.kind == .welcome else { throw MalformedBytes("the frame is not a welcome", offset: 5) }
    var reader = frame.bodyReader()
    versionLowest = try reader.readUInt8()
    versionHighest = try reader.readUInt8()
    features = try reader.readUInt64()
    chosenVersion = try reader.readUInt8()
    chosenFeatures = try reader.readUInt64()
    identity = try LocalIdentity(frame.header, body: &reader, version: chosenVersion)
  }
}

extension Refusal {
  /// Appends the refusal as a complete frame from `identity`. `dialer` is the node it answers, or nil if that
  /// is unknown.
  public func writeFrame(
    from identity: LocalIdentity, to dialer: NodeID?, trafficClass: TrafficClass,
    into writer: inout ByteWriter
  ) {
    let header = FrameHeader(
      kind: .refusal, trafficClass: trafficClass, target: dialer, sender: identity.node, boot: identity.boot)
    writer.writeFrame(header) {
      $0.write(code.rawValue)
      $0.write(message)
      guard peer != nil || identity.fork != nil, code == .wrongCluster, let cluster = identity.cluster else {
        return
      }
      $0.write(cluster.rawValue)
      identity.fork.encode(into: &$0)
    }
  }

  /// Reads a refusal.
  ///
  /// - Throws: `MalformedBytes` if the frame is not a refusal, the code is unknown, or the message is too
  ///   long.
  public init(_ frame: Frame) throws(MalformedBytes) {
    guard frame.header.kind == .refusal else { throw MalformedBytes("the frame is not a refusal", offset: 5) }
    var reader = frame.bodyReader()
    guard let code = Code(rawValue: try reader.readUInt8()) else {
      throw MalformedBytes("a refusal of unknown kind", offset: reader.offset - 1)
    }
    let message = try reader.readString()
    guard message.utf8.count <= HandshakeLimits.messageBytesMax else {
      throw MalformedBytes("the message of a refusal is too long", offset: reader.offset)
    }
    self.init(code, message)
    guard code == .wrongCluster, reader.remaining > 0 else { return }
    peer = PeerCluster(ClusterID(try reader.readUInt64()), fork: try ForkStanding?(from: &reader))
  }
}

extension LocalIdentity {
  fileprivate func encodeBody(into writer: inout ByteWriter) {
    let start = writer.count
    writer.write(cluster?.rawValue ?? 0)
    writer.write(store.rawValue)
    writer.write(address)
    Self.write(founders, into: &writer)
    let ids = former?.ids ?? []
    writer.write(UInt32(ids.count))
    for id in ids { writer.write(id.rawValue) }
    Self.write(former?.members ?? [], into: &writer)
    writer.write(level)
    // Beside long lists of addresses, a schema could exceed the frame's limit. The other fields take less than 4 KiB.
    let taken = writer.count - start + (fork?.encoded().count ?? 0) + 8 * contacts.count
    let room = min(Self.commandSchemaBytesMax, HandshakeLimits.frameBytesMax - 4_096 - taken)
    let schema = commandSchema.flatMap { $0.count <= room ? $0 : nil }
    let hasSite = site != Member.defaultSite || onlyJoins || fork != nil || !contacts.isEmpty || isLogStore
    let hasListeners = !listeners.isEmpty || hasSite
    let hasAddress = clientAddress != nil || schema != nil || hasListeners
    let hasTexts = machineOutline != nil || clusterName != nil || hasAddress
    if machineVersion > 1 || hasTexts { writer.write(machineVersion) }
    if hasTexts { writer.write(machineOutline?.text ?? "") }
    if clusterName != nil || hasAddress { writer.write(clusterName ?? "") }
    if hasAddress { writer.write(clientAddress ?? "") }
    if schema != nil || hasListeners { writer.write(schema ?? []) }
    if hasListeners { writer.write(listeners.tls ?? "") }
    if listeners.sentinel != nil || hasSite { writer.write(listeners.sentinel ?? "") }
    guard hasSite else { return }
    writer.write(site)
    writer.write(onlyJoins)
    fork.encode(into: &writer)
    guard !contacts.isEmpty || isLogStore else { return }
    writer.write(UInt32(contacts.count))
    for contact in contacts { writer.write(contact) }
    if isLogStore { writer.write(true) }
  }

  private static func write(_ addresses: [String], into writer: inout ByteWriter) {
    writer.write(UInt32(addresses.count))
    for address in addresses { writer.write(address) }
  }

  fileprivate init(
    _ header: FrameHeader, body reader: inout ByteReader, version: UInt8
  ) throws(MalformedBytes) {
    let cluster = try reader.readUInt64()
    let start = reader.offset
    guard let store = StoreKind(rawValue: try reader.readUInt8()) else {
      throw MalformedBytes("a store kind is 1 (memory) or 2 (durable)", offset: start)
    }
    let address = try Self.readAddress(from: &reader)
    let founders = try Self.readAddresses(from: &reader)
    let former = try FormerClusters(from: &reader)
    // Version 1 ends here. It is rejected, but it must be understood for that.
    let level = version < 2 ? 1 : try reader.readUInt8()
    self.init(
      node: header.sender, boot: header.boot, cluster: cluster == 0 ? nil : ClusterID(cluster),
      address: address, founders: founders, store: store, former: former, level: level)
    if reader.remaining >= 4 { machineVersion = max(try reader.readUInt32(), 1) }
    if reader.remaining >= 4 { machineOutline = MachineSchema(try reader.readString()) }
    if reader.remaining >= 4 { clusterName = try ClusterName.read(from: &reader) }
    clientAddress = try Self.readAnnouncedAddress(from: &reader)
    if reader.remaining >= 4 {
      let schema = try reader.readBytes()
      commandSchema = schema.isEmpty ? nil : schema
    }
    listeners.tls = try Self.readAnnouncedAddress(from: &reader)
    listeners.sentinel = try Self.readAnnouncedAddress(from: &reader)
    guard reader.remaining >= 5 else { return }
    (site, onlyJoins) = (try reader.readString(), try reader.readBool())
    guard SiteName.isValid(site) else {
      throw MalformedBytes("the name of a site must be \(SiteName.rule)", offset: reader.offset)
    }
    fork = try ForkStanding?(from: &reader)
    guard reader.remaining >= 4 else { return }
    let count = try reader.readCount(elementBytes: 8)
    guard count <= Self.contactsMax else {
      throw MalformedBytes("\(count) contacts are too many", offset: reader.offset)
    }
    for _ in 0..<count { contacts.append(try reader.readUInt64()) }
    if reader.remaining > 0 { isLogStore = try reader.readBool() }
  }

  /// Reads a trailing field, which is empty if only further fields are set.
  private static func readAnnouncedAddress(from reader: inout ByteReader) throws(MalformedBytes) -> String? {
    guard reader.remaining >= 4 else { return nil }
    let text = try reader.readString()
    return (try? Endpoint(text))?.description
  }

  fileprivate static func readAddresses(from reader: inout ByteReader) throws(MalformedBytes) -> [String] {
    let count = try reader.readCount(elementBytes: 4)
    guard count <= HandshakeLimits.initialMembersMax else {
      throw MalformedBytes("\(count) members exceed the limit of a cluster", offset: reader.offset)
    }
    var addresses: [String] = []
    for _ in 0..<count { addresses.append(try Self.readAddress(from: &reader)) }
    guard zip(addresses, addresses.dropFirst()).allSatisfy({ $0 < $1 }) else {
      throw MalformedBytes("the addresses are not sorted, or contain a duplicate", offset: reader.offset)
    }
    return addresses
  }

  private static func readAddress(from reader: inout ByteReader) throws(MalformedBytes) -> String {
    let start = reader.offset
    let text = try reader.readString()
    do {
      return try Endpoint(text).description
    } catch {
      throw MalformedBytes("\(error)", offset: start)
    }
  }
}

extension FormerClusters {
  /// Reads the clusters that a node has lost. Returns nil if there are none, or the node's version does not
  /// report them.
  fileprivate init?(from reader: inout ByteReader) throws(MalformedBytes) {
    guard reader.remaining > 0 else { return nil }
    let count = try reader.readCount(elementBytes: 8)
    guard count <= Self.idsMax else {
      throw MalformedBytes("\(count) former clusters are too many", offset: reader.offset)
    }
    var ids: [ClusterID] = []
    for _ in 0..<count { ids.append(ClusterID(try reader.readUInt64())) }
    let members = try LocalIdentity.readAddresses(from: &reader)
    guard !ids.isEmpty else { return nil }
    self.init(ids: ids, members: members)
  }
}
