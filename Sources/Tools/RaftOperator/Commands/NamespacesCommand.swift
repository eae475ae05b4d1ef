import ArgumentParser
import RaftCore
import RaftJSON
import RaftKVClient
import RaftKVMachine
import RaftProcess
import RaftServer
import RaftText

struct NamespacesCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "namespaces",
    abstract: "Create, show, remove and reopen namespaces, and manage their functions.",
    subcommands: [
      List.self, Create.self, Show.self, Remove.self, Reopen.self, PrintLibrary.self, LoadLibrary.self,
      DeleteLibrary.self,
    ],
    defaultSubcommand: List.self)

  /// Shows who uses what.
  struct List: OperatorCommand {
    // ArgumentParser describes a default subcommand as such only if it has an explicit name, and `make api` reads that.
    static let configuration = CommandConfiguration(
      commandName: "list", abstract: "Show the size, limit and traffic of each namespace.",
      discussion:
        "Requests and hits are the sums of all members. All counts begin when a node starts. A size with ~ is an estimate. "
        + "Exits with status 1 if a member does not answer, or if namespaces are left out."
    )

    @OptionGroup var node: NodeConnectionOptions

    func perform() throws {
      var failover = RequestFailoverState(isRepeatable: true)
      let (address, reply) = try NodeRequestClient.withNode(of: node.addresses, &failover) {
        address throws(NodeError) in
        (address, try NodeRequestClient.askOnce(.usage, at: address, seconds: node.patience))
      }
      guard var uses = NamespaceUsageRow.list(in: reply) else { throw NodeError.unreadable(address) }
      let silent = try addOtherMembers(of: address, to: &uses)
      let isIncomplete = reply["data"]?["more"]?.bool == true
      show(uses, NamespaceOwners(reply), silent: silent, isIncomplete: isIncomplete)
      if isIncomplete || !silent.isEmpty { throw ArgumentParser.ExitCode(ExitStatus.negative.rawValue) }
    }

    private func show(
      _ uses: [NamespaceUsageRow], _ claims: NamespaceOwners, silent: [String], isIncomplete: Bool
    ) {
      guard !node.json else {
        let split = claims.json.map { [JSONValue.Member("split", $0)] } ?? []
        let fields: [JSONValue.Member] = [
          .init("namespaces", uses.map(\.json).json), .init("more", .bool(isIncomplete)),
          .init("unreachable", silent.json),
        ]
        return print(String(decoding: JSONValue.object(fields + split).text, as: UTF8.self))
      }
      let head = [
        "NAMESPACE", "KEYS", "SIZE", "LIMIT", "POLICY", "REQUESTS", "HITS", "EVICTED", "REJECTED", "WORK",
        "LONGEST-WAIT",
      ]
      print(TextTable(head, uses.sorted { $0.bytes > $1.bytes }.map(\.cells)).text)
      for line in claims.lines { print(line) }
      if isIncomplete {
        print("Of the small namespaces without settings, only the first 256 by name are listed.")
      }
      if !silent.isEmpty {
        print("The requests at \(TextFormatting.list(silent)) are missing, because there was no answer.")
      }
    }

    /// Adds the counts of the other members, and returns the addresses of those that don't answer.
    private func addOtherMembers(of address: String, to uses: inout [NamespaceUsageRow]) throws(NodeError)
      -> [String]
    {
      let status = try NodeRequestClient.askOnce(.status, at: address, seconds: node.patience)
      let others = (status["members"]?.elements ?? []).filter { $0["id"]?.string != status["id"]?.string }
      return others.prefix(ClusterProbe.membersMax).compactMap { member -> String? in
        guard let other = member["addr"]?.string else { return nil }
        guard member["reachable"]?.bool != false,
          let reply = try? NodeRequestClient.askOnce(
            .usage, at: other, seconds: min(node.patience, ClusterProbe.secondsMax)),
          let list = NamespaceUsageRow.list(in: reply)
        else { return other }
        let byName = Dictionary(list.map { ($0.name, $0) }) { first, _ in first }
        for position in uses.indices {
          if let more = byName[uses[position].name] { uses[position].add(more) }
        }
        return nil
      }
    }
  }
}

extension NodeRequest {
  package static var usage: NodeRequest {
    var request = NodeRequest("namespaces")
    request.add("usage", true)
    return request
  }
}

/// One namespace in the answer to ``NodeRequest/usage``.
struct NamespaceUsageRow {
  /// A string, or an object for a name that isn't UTF-8.
  let name: JSONValue
  let bytes: Int
  private let fields: [JSONValue.Member]
  private var counts: [String: Int] = [:]

  /// Each node counts the first for its own clients, and the second for the whole cluster.
  private static let summed = ["requests", "hits", "misses"]
  private static let shared = [
    "evicted", "rejected", "work_us_per_second", "wait_us_per_second", "longest_wait_us",
  ]

  /// Reads an answer. Returns nil if it lists no namespaces.
  static func list(in reply: NodeReply) -> [NamespaceUsageRow]? {
    reply["data"]?["namespaces"]?.elements?.compactMap { slice in
      NodeReply(slice.copiedText).map(NamespaceUsageRow.init)
    }
  }

  private init(_ row: NodeReply) {
    let value = row.fields
    (name, fields) = (value["name"] ?? .null, value.members ?? [])
    bytes = min(max(row["bytes"]?.integer(Int.self) ?? 0, 0), 1 << 56)
    for field in Self.summed + Self.shared + ["keys", "limit"] {
      if case .number(let text)? = value[field] { counts[field] = Int(text).map { min(max($0, 0), 1 << 56) } }
    }
  }

  mutating func add(_ other: NamespaceUsageRow) {
    for field in Self.summed { counts[field] = self[field] + other[field] }
    for field in Self.shared { counts[field] = max(self[field], other[field]) }
  }

  subscript(field: String) -> Int { counts[field] ?? 0 }

  var json: JSONValue { .object(fields.map { JSONValue.Member($0.name, counts[$0.name]?.json ?? $0.value) }) }

  var limit: Int? { counts["limit"] }

  var ownPolicy: String? {
    let row = JSONValue.object(fields)
    return row["own_policy"] == .bool(true) ? row["policy"]?.string : nil
  }

  /// The name as one word.
  var title: String {
    guard let text = name.string else {
      return "base64:" + Bytes((name["base64"]?.string ?? "").utf8).legibleWord
    }
    return text == "default" ? "default (0)" : Bytes(text.utf8).legibleWord
  }

  var cells: [String] {
    let (row, lookups) = (JSONValue.object(fields), self["hits"] + self["misses"])
    return [
      title, "\(self["keys"])",
      (row["exact"] == .bool(true) ? "" : "~") + NamespaceUsage.text(bytes: bytes),
      limit.map(NamespaceUsage.text) ?? "-",
      Bytes((row["policy"]?.string ?? "-").utf8).legibleWord,
      "\(self["requests"])",
      lookups == 0 ? "-" : "\(Int((100 * Double(self["hits"]) / Double(lookups)).rounded()))%",
      "\(self["evicted"])", "\(self["rejected"])",
      counts["work_us_per_second"].map { "\($0 / 1_000)ms/s" } ?? "-",
      counts["longest_wait_us"].map { "\($0 / 1_000)ms" } ?? "-",
    ]
  }
}
