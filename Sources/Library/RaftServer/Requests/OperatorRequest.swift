import RaftCore
import RaftJSON

/// A JSON request to a replica that serves only operators.
struct OperatorRequest: JSONRequestFields {
  let document: JSONDocument
  private(set) var type = RequestRefusal.unknownType
  private var name = ""

  init(_ document: JSONDocument) throws(RequestRefusal) {
    self.document = document
    guard let name = try? text(of: "type", isRequired: true) else {
      throw refusal(.badType, "a request needs a 'type', which is a string")
    }
    (self.name, type) = (name, name.json.text)
  }

  /// Runs the request on the replica's loop. Unless it throws, it calls `send` once, with the line of the reply.
  func carryOut(
    on replica: any OperatorReplicaAccess, with userPermissions: OperatorPermissions, from address: String,
    then send: @escaping @Sendable (Bytes) -> Void
  ) throws(RequestRefusal) {
    @Sendable func reply(_ write: (inout JSONWriter) -> Void) {
      var writer = JSONWriter()
      write(&writer)
      send(writer.bytes + [UInt8(ascii: "\n")])
    }
    let onlyLooks = name == "status" || name == "backup" && document["action"] == nil
    guard userPermissions >= (onlyLooks ? .watching : .managing) else {
      throw refusal(.forbidden, "this needs the key of the cluster, as --key FILE")
    }
    switch name {
    case "status": reply { $0.write(replica.currentStatus.json) }
    case "member", "site", "transfer", "clock", "crash":
      replica.administer(try change(), as: nil, from: address) { result in
        reply { $0.write(result, type: name) }
      }
    case "verify", "repair":
      let result = try verify(on: replica)
      reply { $0.write(result, type: name) }
    case "snapshot" where replica.isStateInDoubt, "backup" where replica.isWithdrawn: throw typed(.withdrawn)
    case "snapshot":
      try SnapshotRequest(self).carryOut(on: replica) { result in reply { $0.write(result) } }
    case "backup":
      let request = try backupRequest()
      let answer: BackupRequest.Answer = { result in
        if case .change(let change) = request {
          let failure: ReplicaError? = if case .failure(let error) = result { error } else { nil }
          replica.announce(change, as: nil, from: address, failure: failure)
        }
        reply { $0.write(result) }
      }
      request.carryOut(on: replica, answer: answer, refuse: { send(typed($0).line) })
    default:
      throw refusal(
        .unknownType,
        "this node runs a custom state machine, without keys, users or settings; "
          + "its requests are status, member, site, transfer, clock, crash, verify, repair, snapshot and backup"
      )
    }
  }

  private func change() throws(RequestRefusal) -> Administration {
    switch name {
    case "member": try administration()
    case "site": try siteChange()
    case "clock": try clockCorrection()
    case "crash": try crashDecision()
    default: try transfer()
    }
  }

  private func verify(on replica: any OperatorReplicaAccess) throws(RequestRefusal) -> Result<
    JSONValue, MembershipError
  > {
    do throws(RequestRefusal) {
      let request = try name == "verify" ? verifyRequest() : repairRequest()
      if let result = try request.carryOut(on: replica) { return result }
    } catch {
      throw typed(error)
    }
    throw refusal(.notSupported, "this node runs a custom state machine, which has no keys to compare")
  }

  private func typed(_ error: RequestRefusal) -> RequestRefusal { refusal(error.code, error.message) }
}

/// The permissions of a connection to a replica that has no users.
enum OperatorPermissions: Comparable {
  /// The right to health probes only.
  case probing
  /// The right to see the state of the cluster, but not its data.
  case watching
  /// All permissions.
  case managing
}
