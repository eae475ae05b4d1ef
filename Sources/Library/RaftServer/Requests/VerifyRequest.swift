import RaftCore
import RaftJSON
import RaftText

/// An operator's request about the checks that compare the members' data.
package enum VerifyRequest: Hashable, Sendable {
  /// Starts a check. Only the leader can.
  case start
  /// Returns the digests of stored records, as they were at the check with this index.
  case records(LogIndex, from: Bytes, isListed: Bool)
  /// Returns the key that a stored record belonged to at that check.
  case owner(LogIndex, record: Bytes)
  /// Replaces the data of the node that receives the request. The request names it, so that one that reaches
  /// another node, such as through a load balancer, replaces nothing.
  case repair(String, from: String)
}

extension JSONRequestFields {
  package func verifyRequest() throws(RequestRefusal) -> VerifyRequest {
    guard let action = try verifyText("action") else { return .start }
    guard let index = document["index"]?.integer() else {
      throw refusal(.badVerify, "'index' must be the log index at which the leader started the verification")
    }
    guard let record = Bytes(hexadecimal: try verifyText("record")?[...] ?? "") else {
      throw refusal(.badVerify, "'record' must be a stored key in hexadecimal")
    }
    switch action {
    case "digest", "list": return .records(LogIndex(index), from: record, isListed: action == "list")
    case "owner": return .owner(LogIndex(index), record: record)
    default: throw refusal(.badVerify, "the 'action' must be digest, list or owner")
    }
  }

  package func repairRequest() throws(RequestRefusal) -> VerifyRequest {
    guard let node = try verifyText("addr"), let source = try verifyText("from") else {
      throw refusal(.badVerify, "a repair must name this node in 'addr', and the member to copy in 'from'")
    }
    return .repair(node, from: source)
  }

  private func verifyText(_ name: StaticString) throws(RequestRefusal) -> String? {
    guard let value = document[name] else { return nil }
    guard let text = value.string else { throw refusal(.badVerify, "'\(name)' must be a string") }
    return text
  }
}

extension VerifyRequest {
  /// Runs the request on the replica's loop, and returns the `data` of its reply. Returns nil for a request about records,
  /// which only a server that knows the machine can answer.
  package func carryOut(on replica: any OperatorReplicaAccess) throws(RequestRefusal) -> Result<
    JSONValue, MembershipError
  >? {
    let status = replica.currentStatus
    guard status.checks != nil || status.clusterID == nil else {
      throw RequestRefusal(.refused, "verification is turned off on this node (--verify off)")
    }
    switch self {
    case .start: return replica.beginCheck().map { JSONValue(["index": $0]) }
    case .records, .owner: return nil
    case .repair(let node, let source):
      guard node == status.address || node == status.id.description else {
        throw RequestRefusal(
          .refused, "this node is \(status.address); send the request to the node that needs repair")
      }
      guard let id = replica.id(of: source) else { return .failure(.unknownMember) }
      if case .failure(let error) = replica.beginRepair(from: id) {
        throw RequestRefusal(.refused, error.description)
      }
      return .success(.bool(true))
    }
  }
}
