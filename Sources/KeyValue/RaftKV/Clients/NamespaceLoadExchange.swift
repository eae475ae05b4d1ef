import RaftCore
import RaftServer
import RaftTransport

extension FrameKind {
  /// The reads and waits of a node's namespaces, once a second.
  static let namespaceLoads = FrameKind(rawValue: 58)
}

/// Tells the other members the loads that only this node knows, and keeps theirs.
final class NamespaceLoadExchange {
  private static var bytesMax: Int { 64 << 10 }
  /// The time for which a member's loads count, in milliseconds.
  private static var lifeMilliseconds: UInt64 { 2_500 }

  private let links: PeerFrameLinks
  private var received: [(member: NodeID, bytes: Bytes, until: UInt64)] = []

  init(_ links: PeerFrameLinks) { self.links = links }

  func share(_ loads: ArraySlice<NamespaceLoad>) {
    var writer = ByteWriter()
    for load in loads {
      writer.write(load.name)
      for number in [load.readWork, load.wait, load.longestWait] { writer.write(number) }
    }
    guard writer.count <= Self.bytesMax else { return }
    links.broadcast(.namespaceLoads) { $0.write(writer.bytes) }
  }

  func receive(_ frame: Frame, from peer: NodeID) throws(MalformedBytes) {
    var reader = frame.bodyReader()
    let (bytes, now) = (try reader.readBytes(), links.loop.milliseconds)
    received.removeAll { $0.member == peer || $0.until <= now }
    if bytes.count <= Self.bytesMax { received.append((peer, bytes, now + Self.lifeMilliseconds)) }
  }

  /// The loads that the other members have sent in the last seconds.
  var loadsOfMembers: [NamespaceLoad] {
    received.filter { links.loop.milliseconds < $0.until }.flatMap { (try? Self.loads(in: $0.bytes)) ?? [] }
  }

  private static func loads(in figures: Bytes) throws(MalformedBytes) -> [NamespaceLoad] {
    var (reader, loads) = (ByteReader(figures), [NamespaceLoad]())
    func number() throws(MalformedBytes) -> UInt64 { min(try reader.readUInt64(), 1 << 48) }
    while reader.remaining > 0 {
      let name = try reader.readBytes()
      loads.append(
        NamespaceLoad(name: name, readWork: try number(), wait: try number(), longestWait: try number()))
    }
    return loads
  }
}

/// A ``PeerFrameHook`` that has a ``NamespaceLoadExchange``.
protocol NamespaceLoadSharing {
  var loads: NamespaceLoadExchange { get }
}

extension KeyValueReplica {
  var loadExchange: NamespaceLoadExchange? { (frameHook as? any NamespaceLoadSharing)?.loads }
}
