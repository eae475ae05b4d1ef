import RaftCore
import RaftJSON
import RaftKVMachine
import RaftServer
import RaftSystem
import RaftText

/// What a split would move, and what speaks against it. The leader checks the lag again when the split begins.
struct SplitPreview {
  /// The lag from which a standby would keep the namespaces frozen for too long, in milliseconds.
  private static var lagMillisecondsMax: UInt64 { 2_000 }
  /// The time in which requests are counted, in microseconds.
  private static var sampleMicroseconds: UInt32 { 1_000_000 }

  private(set) var lines: [String] = []
  /// The reasons to refuse.
  private(set) var obstacles: [String] = []
  /// The clients that the split would leave at the wrong cluster, and the nodes that can't say whether they have any.
  private(set) var strayClients: [String] = []
  /// The namespaces that have nothing, and no client.
  private(set) var unusedNames: [String] = []

  private let site: String
  private let names: [String]

  init(of site: String, with names: [String], in view: NodeStatus, seconds: Int) {
    (self.site, self.names) = (site, names)
    if let obstacle = view.obstacle(toSplitOf: site) { obstacles.append(obstacle) }
    let addresses = view.members.map(\.address).sorted()
    func usage() -> [NodeReply?] {
      addresses.map { address in
        view.member(at: address)?.isReachable == true
          ? try? NodeRequestClient.askOnce(.usage, at: address, seconds: seconds) : nil
      }
    }
    let before = usage()
    usleep(Self.sampleMicroseconds)
    let after = usage()
    if let reply = after.compactMap({ $0 }).first { describeNamespaces(reply) }
    describeStandbys(in: view)
    describeDisks(of: view.members.filter { $0.site == site }.map(\.address).sorted(), seconds: seconds)
    for (address, replies) in zip(addresses, zip(before, after)) {
      findClients(at: address, isAtSite: view.member(at: address)?.site == site, replies)
    }
    let connected = after.flatMap { $0?.fields["data"]?["clients"]?.objects ?? [] }.compactMap {
      $0["name"]?.string
    }
    unusedNames = names.filter { name in
      let reply = try? NodeRequestClient.askOnce(.namespace("show", name), at: view.address, seconds: seconds)
      return !connected.contains(name)
        && reply.flatMap { try? NamespaceContents($0, from: view.address) }?.isEmpty == true
    }
    if strayClients.isEmpty { lines.append("clients: each is at the site that will serve its namespace") }
  }

  private mutating func describeNamespaces(_ reply: NodeReply) {
    let (rows, owners) = (NamespaceUsageRow.list(in: reply) ?? [], NamespaceOwners(reply))
    for name in names {
      let title = Bytes(name.utf8).legibleWord
      if let owner = owners.owner(of: name) {
        obstacles.append("the namespace \(title) belongs to the site '\(owner)' already")
      }
      let size = rows.first { $0.name.string == name }.map {
        "\(TextFormatting.count($0["keys"], "key")), \(NamespaceUsage.text(bytes: $0.bytes))"
      }
      let isListed = reply["data"]?["more"]?.bool != true
      lines.append(
        "moves to \(site): namespace \(title) (\(size ?? (isListed ? "no keys" : "few keys or none")))"
      )
    }
    let rest = rows.filter { !names.contains($0.name.string ?? "") }
    lines.append(
      "stays: \(TextFormatting.count(rest.count, "namespace")) (\(NamespaceUsage.text(bytes: rest.reduce(0) { $0 + $1.bytes })))"
    )
  }

  private mutating func describeStandbys(in view: NodeStatus) {
    for standby in view.sites where !standby.isActive {
      let (count, reachable) = (standby.addresses.count, standby.reachableCount)
      lines.append(
        "lag of \(standby.name): \(standby.lagInWords), with \(reachable) of \(count) nodes reachable")
      if standby.name == site ? reachable < count : 2 * reachable <= count {
        obstacles.append(
          "\(standby.name == site ? "all nodes" : "a majority") of the site '\(standby.name)' must run")
      } else if standby.overdueMilliseconds > Self.lagMillisecondsMax {
        obstacles.append(
          "the site '\(standby.name)' is \(standby.behindInWords); wait until it has caught up")
      }
    }
  }

  /// A node needs room before it can free any, because the deletions go through its log and its compactions.
  private mutating func describeDisks(of addresses: [String], seconds: Int) {
    for finding in ClusterProbe.views(of: addresses, seconds: seconds) {
      guard let view = finding.view, let space = view.space else { continue }
      lines.append("disk of \(finding.address): \(TextFormatting.bytes(space.freeBytes)) free")
      if space.isLow || view.problems.contains(where: { $0.kind == .standbyTooSmall }) {
        obstacles.append("the disk of \(finding.address) is too small, or almost full")
      }
    }
  }

  private mutating func findClients(
    at address: String, isAtSite: Bool, _ replies: (before: NodeReply?, after: NodeReply?)
  ) {
    guard let before = replies.before, let after = replies.after else {
      if !isAtSite { strayClients.append("\(address) does not answer, so its clients are unknown") }
      return
    }
    let (earlier, later) = (NamespaceUsageRow.list(in: before) ?? [], NamespaceUsageRow.list(in: after) ?? [])
    let connections = after.fields["data"]?["clients"]?.objects ?? []
    let used = Set(connections.compactMap { $0["name"]?.string } + later.compactMap(\.name.string))
    for name in used.sorted() where names.contains(name) != isAtSite {
      func requests(_ rows: [NamespaceUsageRow]) -> Int {
        rows.first { $0.name.string == name }?["requests"] ?? 0
      }
      let (count, open) = (
        requests(later) - requests(earlier), connections.first { $0["name"]?.string == name }
      )
      // Every connection begins in database 0, also one that only asks for the master, or checks the node's health.
      guard count > 0 || open != nil && name != "default" else { continue }
      let hosts = (open?["from"]?.elements ?? []).compactMap(\.string).map { Bytes($0.utf8).legibleWord }
      strayClients.append(
        "\(address) has clients of the namespace \(Bytes(name.utf8).legibleWord): "
          + "\(TextFormatting.count(open?["connections"]?.integer(Int.self) ?? 0, "connection"))"
          + (hosts.isEmpty ? "" : ", such as from \(TextFormatting.list(hosts))")
          + ", and \(TextFormatting.count(max(count, 0), "request")) in a second")
    }
  }
}
