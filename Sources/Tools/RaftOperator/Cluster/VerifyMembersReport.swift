import RaftCore
import RaftJSON
import RaftProcess
import RaftServer

/// The result of a check of all members' data.
struct VerifyMembersReport {
  /// Members with the same data, which differs from that of the largest group.
  struct DivergentMembers {
    var addresses: [String]
    /// The first differences; nil if the keys weren't compared.
    var keys: [NodeKeyDiff.Difference]?
    /// The reason why the keys couldn't be compared.
    var failure: String?
  }

  private let check: StateCheckStatus.Check
  private let askedAt: String
  /// The addresses of the majority, or else of the largest group that agrees.
  private let agreeing: [String]
  private var groups: [DivergentMembers]

  /// Reports on the latest check. If a member has missed it, an earlier difference still stands.
  init(_ checks: StateCheckStatus, askedAt: String) {
    check = checks.difference ?? checks.latest ?? StateCheckStatus.Check()
    self.askedAt = askedAt
    let all = check.groups
    agreeing = all.first ?? []
    groups = all.dropFirst().map { DivergentMembers(addresses: $0) }
  }

  private var missing: [String] { check.members.filter { $0.digest == nil }.map(\.address).sorted() }

  var status: ExitStatus { !groups.isEmpty ? .negative : missing.isEmpty ? .success : .refused }

  /// Finds the first keys in which each group differs.
  mutating func compareKeys(limit: Int, through side: (String, LogIndex) -> NodeKeyDiff.NodeData) {
    for position in groups.indices {
      let comparison = NodeKeyDiff(
        one: side(groups[position].addresses[0], check.index), other: side(agreeing[0], check.index))
      do throws(NodeError) {
        groups[position].keys = try comparison.differences(limit: limit)
      } catch {
        groups[position].failure = error.description
      }
    }
  }

  var text: String {
    guard status != .success else {
      return check.members.count == 1
        ? "The only member has read all of its data at entry \(check.index). There is no other to compare it with."
        : "All \(check.members.count) members have the same data at entry \(check.index)."
    }
    let rows = check.members.sorted { $0.address < $1.address }.map { member in
      [member.address, member.digest.map { String($0.prefix(16)) } ?? "-", state(of: member)]
    }
    var lines = [TextTable(["ADDRESS", "DIGEST", "RESULT"], rows).text, ""] + groups.flatMap(lines(of:))
    if !groups.isEmpty {
      lines.append("  Decide which data is right: a majority can be wrong too. Then replace the other data:")
      lines += check.repairCommands(at: askedAt).map { "    \($0)" }
    }
    if !missing.isEmpty {
      lines.append(
        "? The verification at entry \(check.index) is incomplete: no digest from \(Words.list(missing)).")
      lines.append(
        "  A member takes no part while it is down or far behind, or runs with --verify off.")
    }
    return lines.joined(separator: "\n")
  }

  private func state(of member: StateCheckStatus.Digest) -> String {
    if member.digest == nil { return "NO DIGEST" }
    if member.isOutvoted { return "DIFFERS from the majority" }
    return agreeing.contains(member.address) ? (agreeing.count > 1 ? "agrees" : "-") : "DIFFERS"
  }

  private func lines(of group: DivergentMembers) -> [String] {
    let head =
      "! The data of \(Words.list(group.addresses)) differs from that of \(Words.list(agreeing)) at entry \(check.index)."
    if let failure = group.failure { return [head, "  The keys could not be compared: \(failure)."] }
    guard let keys = group.keys else { return [head] }
    guard !keys.isEmpty else {
      return [head, "  All keys are equal. The sessions of clients differ, or the time."]
    }
    return [head + " The first differences:"] + keys.map { "    \($0.text)" }
  }

  var fields: [String: any JSONConvertible] {
    let differences = groups.map { group in
      JSONValue([
        "nodes": group.addresses, "from": agreeing, "keys": group.keys?.map(\.json), "failure": group.failure,
      ])
    }
    return [
      "result": status == .success ? "equal" : status == .negative ? "different" : "incomplete",
      "index": check.index, "members": check.members, "missing": missing, "differences": differences,
    ]
  }
}

extension StateCheckStatus.Check {
  /// The addresses of the members with equal digests. The majority comes first, or else the largest group.
  var groups: [[String]] {
    let groups = Dictionary(grouping: members.filter { $0.digest != nil }, by: \.digest).values
    let ranked = groups.map { group -> (rank: (Int, Int, String), addresses: [String]) in
      let addresses: [String] = group.map(\.address).sorted()
      return ((group[0].isOutvoted ? 1 : 0, -group.count, addresses[0]), addresses)
    }
    return ranked.sorted { $0.rank < $1.rank }.map(\.addresses)
  }

  /// Returns the commands that give all members the data of the first group.
  func repairCommands(at contact: String) -> [String] {
    let groups = groups
    return groups.dropFirst().joined().map {
      Words.command("raftnode", "member", "repair", $0, "--from", groups[0][0], "--ip", contact)
    }
  }
}
