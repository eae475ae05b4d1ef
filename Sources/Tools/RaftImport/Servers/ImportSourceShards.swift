import RaftCore
import RaftKVClient
import RaftKVSupport
import RaftOperator
import RaftRDB
import RaftTransport

/// The servers that hold the source's data: the given one, or all primaries of its Redis Cluster.
final class ImportSourceShards {
  /// A line of CLUSTER NODES.
  private struct Primary {
    let id: Substring
    /// The address; nil for the server that was asked.
    let endpoint: Endpoint?
    let slots: [ClosedRange<Int>]
    let isMovingSlots: Bool
  }

  static let slotsMove = "slots of the Redis Cluster are moving"
  private static let listing = [Bytes](command: "CLUSTER NODES")

  let patience: ImportSourceRetrier
  private(set) var probes: [ImportSourceQueryClient]
  private let line: ProgressLine
  /// The libraries of the shards that refuse FUNCTION LIST. Each reading makes a shard fork.
  private var copiedLibraries: [Int: [RedisFunctionLibrary]] = [:]
  private var ids: [Substring] = []
  /// The shard of each slot; empty for a single server.
  private var owners: [Int] = []
  /// Whether a slot was on its way to another shard, at the latest ``refresh()``.
  private(set) var isMovingSlots = false

  /// Connects to the given server alone.
  init(_ source: RedisSourceURL, _ patience: ImportSourceRetrier, _ line: ProgressLine) throws {
    let first = try ImportSourceQueryClient(source, patience)
    (self.patience, self.line, probes) = (patience, line, [first])
    guard first.mode != "sentinel" else {
      throw NodeError.senseless(
        "\(source.endpoint) is a sentinel; give the address of its primary, which SENTINEL MASTERS shows")
    }
  }

  /// Returns whether the user has the permissions for ``addOtherShards()``.
  func mayListShards() throws -> Bool {
    try [Self.listing, ImportSourceQueryClient.information].allSatisfy(probes[0].allows)
  }

  /// Connects to all primaries of a Redis Cluster. After an error, only the given server is left.
  func addOtherShards() throws {
    guard isCluster else { return }
    let first = probes[0]
    let primaries = try Self.primaries(knownTo: first)
    do {
      probes = try primaries.map {
        try $0.endpoint.map { try ImportSourceQueryClient(first.source.at($0), patience) } ?? first
      }
      ids = primaries.map(\.id)
      _ = try refresh()
    } catch {
      (probes, ids) = ([first], [])
      guard case NodeError.unreachable(let address, let obstacle) = error else { throw error }
      let advice =
        "It is a shard of the Redis Cluster. If you reach the shards at other addresses, stop its clients, and make a single copy of each with --one-shard"
      throw NodeError.unreachable(address, .other("\(obstacle). \(advice)"))
    }
  }

  var isCluster: Bool { probes[0].mode == "cluster" }
  var databaseCount: UInt64? { probes[0].databaseCount }

  func shard(of key: RDBKey) -> Int { owners.isEmpty ? 0 : owners[HashSlot.of(key.name[...])] }

  /// Returns the libraries of all shards.
  func libraries() throws -> [RedisFunctionLibrary] {
    var seen = Set<RedisFunctionLibrary>()
    return try probes.indices.flatMap(libraries).filter { seen.insert($0).inserted }
  }

  private func libraries(of shard: Int) throws -> [RedisFunctionLibrary] {
    try probes[shard].libraries() ?? copiedLibraries[shard] ?? catalog(of: shard, databases: []).libraries
  }

  func forgetLibraries() { copiedLibraries = [:] }

  /// Has a shard send its libraries, and the keys of some databases.
  func catalog(of shard: Int, databases: [UInt64]) throws -> ImportSourceKeyList {
    let probe = probes[shard]
    if !databases.isEmpty {
      line.warn(
        "the source \(probe.source.endpoint) refuses SCAN, so it must send all its data to list the keys")
    }
    let file = try RedisReplicationStream(probe.source, patience).receiveFile(
      line, databases.isEmpty ? .libraries : .data, meanwhile: receiveChanges)
    // This fails if the file is from a source that has restarted.
    try probe.poll()
    let catalog = try ImportSourceKeyList(file, databases: databases, meanwhile: receiveChanges)
    copiedLibraries[shard] = catalog.libraries
    return catalog
  }

  /// Keeps the shards that are followed from dropping their replica during other work.
  func receiveChanges() throws { for probe in probes { try probe.feed?.receive() } }

  /// Asks each shard for its slots.
  ///
  /// - Returns: Whether a slot has another owner than before.
  func refresh() throws -> Bool {
    guard !ids.isEmpty else { return false }
    var (next, isMoving) = (owners.isEmpty ? [Int](repeating: 0, count: HashSlot.count) : owners, false)
    for (shard, probe) in probes.enumerated() {
      for primary in try Self.primaries(knownTo: probe) {
        guard ids.contains(primary.id) || primary.slots.isEmpty else {
          throw NodeError.notInTime(
            "the Redis Cluster has a new primary, \(primary.endpoint ?? probe.source.endpoint). Run the import again with --flush"
          )
        }
        guard primary.id == ids[shard] else { continue }
        // Counter-example to trusting addresses: a tunnel on the second shard's port leads to the first.
        guard primary.endpoint == nil else {
          throw NodeError.unreachable(
            "the source \(probe.source.endpoint)", .other("another server answers there"))
        }
        isMoving = isMoving || primary.isMovingSlots
        for range in primary.slots {
          next.replaceSubrange(range, with: repeatElement(shard, count: range.count))
        }
      }
    }
    defer { (owners, isMovingSlots) = (next, isMoving) }
    return next != owners
  }

  /// Throws if keys may have moved between shards. Counter-example: a key leaves the second shard for the first, after
  /// the first was read and before the second is.
  func checkSlots() throws {
    if try isMovingSlots || refresh() || isMovingSlots { throw ImportSourceQueryClient.Redirection() }
  }

  private static func primaries(knownTo probe: ImportSourceQueryClient) throws -> [Primary] {
    let text = try probe.ask([listing])[0].granted("CLUSTER NODES").string ?? ""
    let primaries = try text.split(whereSeparator: \.isNewline).compactMap { line -> Primary? in
      let words = line.split(separator: " ")
      guard words.count >= 8 else { return nil }
      let flags = words[2].split(separator: ",")
      // A failed primary without slots has been replaced.
      guard flags.contains("master"),
        words.count > 8 || Set(flags).isDisjoint(with: ["fail", "fail?", "noaddr"])
      else { return nil }
      let slots = words.dropFirst(8).compactMap { word -> ClosedRange<Int>? in
        let ends = word.hasPrefix("[") ? [] : word.split(separator: "-").compactMap { Int($0) }
        guard let low = ends.min(), let high = ends.max(), high < HashSlot.count else { return nil }
        return low...high
      }
      return Primary(
        id: words[0], endpoint: flags.contains("myself") ? nil : try endpoint(words[1], probe.source),
        slots: slots,
        isMovingSlots: words.dropFirst(8).contains { $0.hasPrefix("[") })
    }
    guard !primaries.isEmpty else {
      throw NodeError.notInTime("\(probe.source.endpoint) knows no primary of its cluster")
    }
    return primaries
  }

  /// Parses `IP:PORT@BUS[,NAME]`. Certificates are usually for the name.
  private static func endpoint(_ text: Substring, _ source: RedisSourceURL) throws(NodeError) -> Endpoint {
    let address = text.prefix { $0 != "@" }
    let name = source.isEncrypted ? text.drop { $0 != "," }.dropFirst().prefix { $0 != "," } : ""
    guard let colon = address.lastIndex(of: ":"), let port = UInt16(address[colon...].dropFirst()),
      let endpoint = try? Endpoint(host: String(name.isEmpty ? address[..<colon] : name), port: port)
    else {
      throw .notInTime("\(source.endpoint) knows no address for one shard of its cluster; see CLUSTER NODES")
    }
    return endpoint
  }
}
