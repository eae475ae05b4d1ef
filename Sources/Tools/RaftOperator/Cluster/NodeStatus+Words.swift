import RaftCore
import RaftJSON
import RaftProcess
import RaftServer
import RaftText

extension NodeStatus {
  /// Parses the answer of a node.
  ///
  /// - Parameter asked: The address at which the node was queried.
  init(_ reply: NodeReply, of asked: String) throws(NodeError) {
    guard let status = NodeStatus(json: reply.fields), !status.address.isEmpty else {
      throw .unreadable(asked)
    }
    self = status
  }

  var isLeader: Bool { role == .leader }

  func member(at address: String) -> MemberStatus? { members.first { $0.address == address } }

  /// Returns the member with an address or id. Of several at one address, it is the one that is running.
  func member(named name: String) throws(NodeError) -> MemberStatus {
    let address = NodeAddresses.member(name)
    let named = members.filter { $0.address == address || "\($0.id)" == name }
    guard let member = named.first(where: \.isReachable) ?? named.first else {
      throw .senseless(
        "no member has the address or id \(name); the members are \(Words.list(members.map(\.address)))")
    }
    return member
  }

  /// Returns the number of entries that a member lacks, as far as the leader knows.
  func behind(_ member: MemberStatus) -> Int? { member.matchIndex.map { $0.distance(to: lastIndex) } }

  var memberTable: String {
    TextTable(
      ["ADDRESS", "ID", "ROLE", "STORE", "REACHABLE FROM \(address)", "STATE"],
      members.map { member in
        [
          member.address, "\(member.id)", member.isVoter ? "voter" : "learner", member.store.word,
          member.isReachable ? "yes" : "NO", state(of: member),
        ]
      }
    ).text
  }

  /// Returns the state of a member, in a few words.
  func state(of member: MemberStatus) -> String {
    if let stopped = member.lastWords {
      return stopped.isFailure
        ? "stopped \(Words.ago(stopped.ageMilliseconds)), its store failed"
        : "shut down \(Words.ago(stopped.ageMilliseconds))"
    }
    if member.isWithdrawn == true { return "serves no clients" }
    if member.address == leaderAddress { return "leads" }
    if let silence = member.silenceMilliseconds, silence > ClusterReport.silenceMillisecondsMax {
      return "not heard from for \(Words.time(silence))"
    }
    if let snapshot = member.snapshot { return "receiving a snapshot: \(Words.progress(snapshot))" }
    guard let behind = behind(member) else { return "-" }
    return behind == 0 ? "up to date" : "\(behind) entries behind"
  }
}

/// Formats quantities and lists as text.
enum Words {
  /// `250 ms`, `12 s`, `5 min`, `3 h`, `2 days`.
  static func time(_ milliseconds: UInt64) -> String {
    switch milliseconds {
    case ..<1_000: "\(milliseconds) ms"
    case ..<120_000: "\(milliseconds / 1_000) s"
    case ..<7_200_000: "\(milliseconds / 60_000) min"
    case ..<172_800_000: "\(milliseconds / 3_600_000) h"
    default: "\(milliseconds / 86_400_000) days"
    }
  }

  static func ago(_ milliseconds: UInt64) -> String { "\(time(milliseconds)) ago" }

  /// `512 KB`, `31 MB`, `12 GB`.
  static func bytes(_ count: UInt64) -> String {
    switch count {
    case ..<1_000_000: "\(count / 1_000) KB"
    case ..<10_000_000_000: "\(count / 1_000_000) MB"
    default: "\(count / 1_000_000_000) GB"
    }
  }

  /// Returns a command line, quoted for a shell.
  static func command(_ words: String...) -> String {
    words.map(\.shellWord).joined(separator: " ")
  }

  static func progress(_ transfer: NodeStatus.SnapshotTransfer) -> String {
    guard let bytes = transfer.bytes, bytes > 0 else { return "not ready yet" }
    return "\(transfer.sentBytes) of \(bytes) bytes (\(transfer.sentBytes * 100 / bytes) %)"
  }

  /// `a`, `a and b`, `a, b and c`.
  static func list(_ items: [String]) -> String {
    guard items.count > 1, let last = items.last else { return items.first ?? "none" }
    return items.dropLast().joined(separator: ", ") + " and " + last
  }
}
