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

  /// Returns whether the node is a majority by itself, and had acknowledged nothing after an entry.
  func provesComplete(upTo index: LogIndex) -> Bool {
    members.filter(\.isVoter).map(\.id) == [id] && changeIndex == nil && !isStoppedForConflict
      && lastIndex <= index
  }

  func member(at address: String) -> MemberStatus? { members.first { $0.address == address } }

  /// Returns the member with an address or id. Of several at one address, it is the one that is running.
  func member(named name: String) throws(NodeError) -> MemberStatus {
    let address = NodeAddressParser.member(name)
    let named = members.filter { $0.address == address || "\($0.id)" == name }
    guard let member = named.first(where: \.isReachable) ?? named.first else {
      throw .senseless(
        "no member has the address or id \(name); the members are \(Words.list(members.map(\.address)))")
    }
    return member
  }

  /// Returns the number of entries that a member lacks, as far as the leader knows.
  func behind(_ member: MemberStatus) -> Int? { member.matchIndex.map { $0.distance(to: lastIndex) } }

  /// Returns whether a member has all that it gets by joining: a vote, or its place in a standby.
  func hasJoined(_ member: MemberStatus) -> Bool {
    member.isVoter || isStandby(member) && member.isCaughtUp == true
  }

  func role(of member: MemberStatus) -> String {
    isStandby(member) ? "standby at \(member.site)" : member.isVoter ? "voter" : "learner"
  }

  var memberTable: String {
    TextTable(
      ["ADDRESS", "ID", "ROLE", "STORE", "REACHABLE FROM \(address)", "STATE"],
      members.map { member in
        [
          member.address, "\(member.id)", role(of: member), member.storeName.rawValue,
          member.isReachable ? "yes" : "NO", state(of: member),
        ]
      }
    ).text
  }

  /// Returns the state of a member, in a few words.
  func state(of member: MemberStatus) -> String {
    if let stopped = member.lastWords {
      return stopped.isFailure
        ? "stopped \(Words.ago(stopped.ageMilliseconds)), \(stopped.cause.rawValue)"
        : "shut down \(Words.ago(stopped.ageMilliseconds))"
    }
    if member.isWithdrawn == true { return "serves no clients" }
    if member.address == leaderAddress { return "leads" }
    if let silence = member.silenceMilliseconds, silence > ClusterReport.silenceMillisecondsMax {
      return "not heard from for \(Words.time(silence))"
    }
    if !member.isReachable { return "-" }
    if let snapshot = member.snapshot { return "receiving a snapshot: \(Words.progress(snapshot))" }
    guard let behind = behind(member) else { return "-" }
    return behind == 0 ? "up to date" : "\(Words.count(behind, "entry", "entries")) behind"
  }
}

extension NodeStatus.LastWords {
  var cause: FatalFailureCause { FatalFailureCause(of: reason) }
}

typealias Words = TextFormatting
