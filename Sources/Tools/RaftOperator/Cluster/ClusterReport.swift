import RaftJSON
import RaftServer

/// The state of a cluster, combined from the answers of its nodes.
package struct ClusterReport {
  /// The result of querying one address.
  package struct AddressResult {
    var address: String
    var result: Result<NodeStatus, NodeError>
    /// The address at which the node has answered, if that isn't its own.
    var dialed: String?

    package init(address: String, result: Result<NodeStatus, NodeError>) {
      (self.address, self.result) = (address, result)
    }

    var view: NodeStatus? { try? result.get() }
    /// Whether the host name doesn't resolve on this machine.
    var isUnresolved: Bool { if case .failure(.unreachable(_, .noAddress)) = result { true } else { false } }
  }

  /// The status of the node that was queried first, or of a member that it names if it is in no cluster. The report is about
  /// the cluster of this node.
  let asked: NodeStatus
  /// The node that was queried first, if it isn't ``asked``.
  let outsider: NodeStatus?
  let findings: [AddressResult]
  /// The answers from the nodes of that cluster, by address.
  let views: [NodeStatus]
  /// The address at which the first node was queried. It may differ from the node's own, for example if it is
  /// that of a tunnel.
  let askedAt: String
  /// The answers of the leader, and of the nodes that lacked entries, half a second later.
  let later: [NodeStatus]
  /// The schedule of backups and its results; nil if no node reports them.
  var backup: BackupStatus?

  /// The silence after which the report considers a member lost to the leader.
  static let silenceMillisecondsMax: UInt64 = 2_000
  /// The number of missing entries above which the report mentions a node.
  static let behindMax = 10_000

  package init(
    asked first: NodeStatus, at askedAt: String? = nil, findings: [AddressResult], later: [NodeStatus] = []
  ) {
    let guide = Self.guide(for: first, among: findings)
    let asked = guide?.view ?? first
    self.asked = asked
    outsider = guide == nil ? nil : first
    self.askedAt = guide?.dialed ?? guide?.address ?? askedAt ?? asked.address
    self.later = later
    self.findings = findings.sorted { $0.address < $1.address }
    views = self.findings.compactMap(\.view).filter { view in
      asked.clusterID == nil ? view.id == asked.id : view.clusterID == asked.clusterID
    }
  }

  /// Returns the addresses that the answers name, and that haven't been queried. The first answer selects the cluster.
  package static func unasked(after findings: [AddressResult]) -> [String] {
    guard let first = findings.first?.view else { return [] }
    let cluster = (guide(for: first, among: findings)?.view ?? first).clusterID
    let known = findings.compactMap(\.view).filter { $0.clusterID == cluster }
    let named = known.flatMap { $0.members.map(\.address) + $0.awaited + $0.founders }
    return Set(named).subtracting(findings.map(\.address)).subtracting([first.address]).sorted()
  }

  /// The most reliable source on members and leadership: the leader of the newest term, or else the most
  /// up-to-date node.
  var newest: NodeStatus {
    views.filter { !$0.isStoppedForConflict }.max {
      ($0.term, $0.isLeader ? 1 : 0, $0.commitIndex) < ($1.term, $1.isLeader ? 1 : 0, $1.commitIndex)
    }
      ?? asked
  }

  /// The node that claims to lead in the newest term.
  var leader: NodeStatus? { newest.isLeader ? newest : nil }

  var voters: [NodeStatus.MemberStatus] { newest.members.filter(\.isVoter) }

  /// Whether the member itself answers, at its address or at another one.
  func answers(_ member: NodeStatus.MemberStatus) -> Bool { views.contains { $0.id == member.id } }

  /// The voters that answer, or that only this command can't ask. Counter-example to counting answers: a firewall or the limit of
  /// clients hides two of three nodes, and the operator is told to recover a cluster that works.
  var aliveVoters: [NodeStatus.MemberStatus] { voters.filter { answers($0) || isHidden($0) } }

  func isHidden(_ member: NodeStatus.MemberStatus) -> Bool {
    if isVouchedFor(member) { return true }
    guard member.isReachable, newest.silenceMilliseconds ?? .max < Self.silenceMillisecondsMax else {
      return false
    }
    switch findings.first(where: { $0.address == member.address })?.result {
    // The others may not have noticed yet that it has ended or hangs.
    case .failure(.unreachable(_, .refused)), .failure(.unreachable(_, .silent)), .success, nil: return false
    case .failure: return true
    }
  }

  var quorum: Int { voters.count / 2 + 1 }

  /// Returns the last message of a member that stopped, from any node that received it.
  func lastWords(of address: String) -> NodeStatus.LastWords? {
    views.compactMap { $0.member(at: address)?.lastWords }.min { $0.ageMilliseconds < $1.ageMilliseconds }
  }

  // MARK: - Text

  private static let heads = [
    "ADDRESS", "ROLE", "TERM", "COMMITTED", "APPLIED", "BEHIND", "HEARD FROM", "STORE", "VERSION",
  ]

  package var text: String {
    let rows = findings.map { finding in
      switch finding.result {
      case .success(let view) where views.contains(view): row(of: view)
      case .success(let view) where view.clusterID == nil: [finding.address, "IN NO CLUSTER"] + blanks
      case .success(let view) where view.isFenced: [finding.address, "FENCED"] + blanks
      case .success: [finding.address, "OTHER CLUSTER"] + blanks
      case .failure: [finding.address, reportedRole(at: finding.address) ?? "NO ANSWER"] + blanks
      }
    }
    var lines = [TextTable(Self.heads, rows).text, ""]
    lines += foundProblems.map(\.text)
    lines += notes.map { "- \($0)" }
    if !checklist.isEmpty { lines.append("- For production: \(checklist.joined(separator: "; ")).") }
    if asked.clusterID != nil { lines.append("- \(verdict.summary)") }
    lines += unchecked.map { "? Not checked: \($0)." }
    if foundProblems.isEmpty, unchecked.isEmpty { lines.append("No problems found.") }
    return lines.joined(separator: "\n")
  }

  private var blanks: [String] { Array(repeating: "-", count: Self.heads.count - 2) }

  private func row(of view: NodeStatus) -> [String] {
    let heard = leader?.member(at: view.address)?.silenceMilliseconds
    return [
      view.address, part(of: view), "\(view.term)", "\(view.commitIndex)", "\(view.appliedIndex)",
      "\(behind(view))", heard.map(Words.ago) ?? "-", view.storeName.rawValue,
      view.version.isEmpty ? "-" : view.version,
    ]
  }

  func part(of view: NodeStatus) -> String {
    view.clusterID == nil
      ? "waits" : view.isFenced ? "fenced" : view.isAtStandby ? "standby" : view.role.rawValue
  }

  /// Returns the number of committed entries that a node has not applied.
  func behind(_ view: NodeStatus) -> Int { view.appliedIndex.distance(to: newest.commitIndex) }

  // MARK: - JSON

  func json() -> String {
    // Each node's own status, with what the others know about it.
    let nodes = views.map { view in
      JSONValue.object(
        (view.json.members ?? []) + [
          .init("behind", behind(view).json),
          .init("heard_ms", (leader?.member(at: view.address)?.silenceMilliseconds).json),
        ])
    }
    var object: [String: any JSONConvertible] = [
      "nodes": nodes, "unreachable": findings.filter { $0.view == nil }.map(\.address), "notes": notes,
      "unchecked": unchecked, "checklist": checklist,
      "troubles": foundProblems.map {
        JSONValue.object(($0.json.members ?? []).filter { $0.value != .null })
      },
    ]
    // The problems include the verdict's problems, in more detail.
    let judgment = (verdict.json.members ?? []).filter { !["healthy", "problems"].contains($0.name) }
    object["verdict"] = JSONValue.object([.init("healthy", foundProblems.isEmpty.json)] + judgment)
    object["cluster"] = asked.clusterID
    object["leader"] = leaderAddress
    if newest.hasSites { object["sites"] = newest.sites }
    return JSONLine.text(object)
  }
}

extension Problem {
  var text: String {
    "! \(what)\n  \(advice)" + commands.map { "\n    \($0)" }.joined(separator: isChoice ? "\n  or" : "")
  }
}
