import RaftCore
import RaftJSON
import RaftText
import RaftTransport

/// A change that an operator makes to a cluster. Members are named by address or id.
package enum Administration: Hashable, Sendable {
  /// Lets a new node join at an address.
  case add(String)
  /// Removes a member.
  case remove(String)
  /// Promotes a learner that has caught up to a voter.
  case promote(String)
  /// Demotes a voter to a learner.
  case demote(String)
  /// Replaces a member with the node at an address.
  case replace(String, with: String)
  /// Transfers leadership to a member; nil for the best candidate.
  case transfer(String?)
  /// Turns lease reads on or off.
  case leases(Bool)
  /// Sets the cluster's time to the clocks of its members.
  case correctTime
  /// Decides about the command with a revision, which has crashed nodes.
  case decide(CrashedCommand.Decision, revision: UInt64)
  /// Changes a site through the leader.
  case site(SiteChange)
  /// Makes this node's site take over without the active one.
  case failOver(String)
  /// Stops this fenced node of a site, so that it joins anew at its next start.
  case rejoin(String)
  /// Returns the entries after an index that this fenced node has, and the new cluster lacks.
  case lostEntries(after: LogIndex, includesShared: Bool)

  /// Whether it is meant for a cluster that can't confirm a read, and so can't confirm its users.
  package var isForOutage: Bool {
    switch self {
    case .failOver, .rejoin, .lostEntries, .decide(.skip, _), .decide(.retry, _), .site(.limitLag(_, nil)):
      true
    default: false
    }
  }

  /// The change in words, once it is made; nil if nothing changes.
  fileprivate var notableAction: String? {
    switch self {
    case .add(let address): "allowed \(address) to join"
    case .remove(let name): "removed member \(name)"
    case .promote(let name): "promoted member \(name)"
    case .demote(let name): "demoted member \(name)"
    case .replace(let name, let address): "began to replace member \(name) with \(address)"
    case .transfer(let name): "began to transfer leadership to \(name ?? "another voter")"
    case .correctTime: "set the cluster's time to the clocks of its members"
    case .decide(let decision, let revision):
      "decided to \(decision.rawValue) the command of revision \(revision)"
    case .site(.activate(let name)): "switched to the site \(name)"
    case .site(.remove(let name)): "removed the site \(name)"
    case .site(.designate(let name)): "designated the site \(name) for a failover"
    case .site(.limitLag(let name, let limit)):
      "set the max-lag of the site \(name) to \(limit.map(TextFormatting.time) ?? "off")"
    case .site(.split(let name, let namespaces)):
      "began to split off the site \(name) with \(TextFormatting.list(namespaces.map { Bytes($0.utf8).quotedName }))"
    case .site(.abandonSplit(let name, let isForced)):
      "abandoned the split of the site \(name)\(isForced ? " by force" : "")"
    case .failOver(let name): "failed over to the site \(name)"
    case .rejoin: "told this node to move its data aside, and to join anew"
    case .lostEntries: nil
    case .leases(let isOn): "turned lease reads \(isOn ? "on" : "off")"
    }
  }
}

extension JSONRequestFields {
  package func transfer() throws(RequestRefusal) -> Administration {
    .transfer(try text(of: "addr", isRequired: false))
  }

  package func clockCorrection() throws(RequestRefusal) -> Administration {
    guard try text(of: "action", isRequired: true) == "correct" else {
      throw refusal(.badAction, "the only 'action' is correct")
    }
    return .correctTime
  }

  package func crashDecision() throws(RequestRefusal) -> Administration {
    guard let decision = CrashedCommand.Decision(rawValue: try text(of: "action", isRequired: true) ?? "")
    else {
      throw refusal(.badAction, "an 'action' must be skip, retry or dismiss")
    }
    guard let revision = document["revision"]?.integer(UInt64.self) else {
      throw refusal(.badAction, "'revision' must be the number that the status shows for the command")
    }
    return .decide(decision, revision: revision)
  }

  package func siteName() throws(RequestRefusal) -> String {
    let name = try text(of: "site", isRequired: true) ?? ""
    guard SiteName.isValid(name) else { throw refusal(.badAction, "a 'site' must be \(SiteName.rule)") }
    return name
  }

  package func siteChange() throws(RequestRefusal) -> Administration {
    let name = try siteName()
    switch try text(of: "action", isRequired: true) {
    case "switch": return .site(.activate(name))
    case "remove": return .site(.remove(name))
    case "designate": return .site(.designate(name))
    case "max_lag":
      guard let limit = document["ms"]?.integer(UInt64.self) else {
        throw refusal(.badAction, "'ms' must be the limit in milliseconds, or 0 for none")
      }
      return .site(.limitLag(name, milliseconds: limit == 0 ? nil : limit))
    case "failover": return .failOver(name)
    case "rejoin": return .rejoin(name)
    case "lost":
      return .lostEntries(
        after: LogIndex(document["after"]?.integer(UInt64.self) ?? 0),
        includesShared: document["shared"]?.bool == true)
    default:
      throw refusal(
        .badAction,
        "an 'action' must be switch, remove, designate, max_lag, failover, lost or rejoin, or for the key-value store, split or abandon_split"
      )
    }
  }

  package func administration() throws(RequestRefusal) -> Administration {
    let member = try text(of: "addr", isRequired: true) ?? ""
    switch try text(of: "action", isRequired: true) {
    case "add": return .add(try address(member, in: "addr"))
    case "remove": return .remove(member)
    case "promote": return .promote(member)
    case "demote": return .demote(member)
    case "replace":
      let place = try text(of: "with", isRequired: true) ?? ""
      return .replace(member, with: try address(place, in: "with"))
    default: throw refusal(.badAction, "an 'action' must be add, remove, promote, demote or replace")
    }
  }

  private func address(_ text: String, in field: String) throws(RequestRefusal) -> String {
    do {
      return try Endpoint(text).description
    } catch {
      throw refusal(.badAction, "'\(field)' must be the address of a node, host:port: \(error)")
    }
  }

}

extension BackupChange {
  /// The change in words, if it can cost the cluster a backup.
  fileprivate var notableAction: String? {
    if case .schedule(let schedule) = self {
      return schedule.map { "set the backup schedule for \($0.place)" } ?? "turned the backup schedule off"
    }
    return self == BackupChange(.dismiss) ? "dismissed the retained backups" : nil
  }
}

extension OperatorReplicaAccess {
  private static func line(of notableAction: String, as user: Bytes?, from address: String) -> String {
    "\(notableAction): \(user.map { "user \($0.quotedName), " } ?? "")address \(address)"
  }

  /// Has all nodes log who has changed the backups.
  ///
  /// - Parameter failure: The error with which the change has ended; nil if it was made.
  package func announce(_ change: BackupChange, as user: Bytes?, from address: String, failure: ReplicaError?)
  {
    guard let notableAction = change.notableAction else { return }
    let text = Self.line(of: notableAction, as: user, from: address)
    if case .none = failure { announceChangeOfMembers(text) }
    if case .unknown? = failure { announceChangeOfMembers("possibly \(text)") }
  }

  /// Makes a change, and has all nodes log it.
  ///
  /// - Parameter user: The client's user; nil if the replica has no users.
  /// - Parameter handler: Receives the `data` of the answer.
  package func administer(
    _ change: Administration, as user: Bytes?, from address: String,
    then handler: @escaping (Result<JSONValue, MembershipError>) -> Void
  ) {
    if case .lostEntries(let index, let includesShared) = change {
      return readLostEntries(after: index, includesShared: includesShared) { handler($0.map(\.json)) }
    }
    let text = Self.line(of: change.notableAction ?? "", as: user, from: address)
    administer(change) { [weak self] result in
      if case .success = result { self?.announceChangeOfMembers(text) }
      if case .failure(.failed(.unknown)) = result { self?.announceChangeOfMembers("possibly \(text)") }
      handler(result.map { .bool(true) })
    }
  }

  private func administer(
    _ change: Administration, then handler: @escaping (Result<Void, MembershipError>) -> Void
  ) {
    let changes: [ConfigurationChange]
    switch change {
    case .transfer(nil): return handler(beginTransfer(to: nil))
    case .transfer(let name?):
      guard let id = id(of: name) else { return handler(.failure(.unknownMember)) }
      return handler(beginTransfer(to: id))
    case .add(let address): return handler(beginPermission(at: address))
    case .replace(let name, let place):
      guard let id = departingMember(named: name) else { return handler(.failure(.unknownMember)) }
      return replaceMember(id, at: place, then: handler)
    case .correctTime: return correctTime { handler($0.mapError { .failed($0) }) }
    case .decide(let decision, let revision): return handler(beginDecision(decision, revision: revision))
    case .site(let site): return self.change(site, then: handler)
    case .failOver(let site): return failOver(to: site, then: handler)
    case .rejoin(let site): return rejoin(site: site, then: handler)
    case .lostEntries: return handler(.success(()))
    case .leases(let isOn): changes = [.useLeaseReads(isOn)]
    case .remove(let name): changes = departingMember(named: name).map { [.remove($0)] } ?? []
    case .promote(let name): changes = id(of: name).map { [.promote($0)] } ?? []
    case .demote(let name): changes = departingMember(named: name).map { [.demote($0)] } ?? []
    }
    guard !changes.isEmpty else { return handler(.failure(.unknownMember)) }
    changeMembers(changes, within: nil, then: handler)
  }

  func id(of name: String) -> NodeID? {
    let members = currentStatus.members.filter { $0.address == name || $0.id.description == name }
    return (members.first(where: \.isReachable) ?? members.first)?.id
  }

}

extension LostEntries {
  fileprivate var json: JSONValue {
    JSONValue(inOrder: [
      "shared": shared, "last": last.index, "last_term": last.term.rawValue,
      "entries": entries.map { $0.encoded().base64Text },
    ])
  }
}
