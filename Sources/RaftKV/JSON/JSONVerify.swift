import RaftCore
import RaftServer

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

extension FieldReader {
  func verifyRequest() throws(RequestRefusal) -> VerifyRequest {
    guard let action = try verifyText("action") else { return .start }
    let digits = document.value(of: Bytes(#""index""#.utf8)).map { document.text[$0] }
    guard let index = digits.flatMap({ UInt64(String(decoding: $0, as: UTF8.self)) }) else {
      throw refusal(.badVerify, "'index' is the whole number with which the leader has started the check")
    }
    guard let record = Bytes(hexadecimal: try verifyText("record")?[...] ?? "") else {
      throw refusal(.badVerify, "'record' is a stored key in hexadecimal")
    }
    switch action {
    case "digest", "list": return .records(LogIndex(index), from: record, isListed: action == "list")
    case "owner": return .owner(LogIndex(index), record: record)
    default: throw refusal(.badVerify, "the 'action' is digest, list or owner")
    }
  }

  func repairRequest() throws(RequestRefusal) -> VerifyRequest {
    guard let node = try verifyText("addr"), let source = try verifyText("from") else {
      throw refusal(.badVerify, "a repair names this node in 'addr', and the member to copy in 'from'")
    }
    return .repair(node, from: source)
  }

  private func verifyText(_ name: String) throws(RequestRefusal) -> String? {
    guard let range = document.value(of: Bytes("\"\(name)\"".utf8)) else { return nil }
    guard document.kind(of: range) == .string, let text = document.decodedString(at: range) else {
      throw refusal(.badVerify, "'\(name)' is a string")
    }
    return String(decoding: text, as: UTF8.self)
  }
}

extension JSONHandler {
  /// Runs a request about checks.
  func carryOut(_ request: VerifyRequest, _ number: UInt64) {
    guard replica.currentStatus.checks != nil || replica.currentStatus.clusterID == nil else {
      return refuse(request, number, .refused, "checks are turned off on this node (--verify off)")
    }
    switch request {
    case .start:
      answer(number, .verify(replica.beginCheck().map { JSONValue(["index": $0]) }))
    case .records(let index, let lower, let isListed):
      readChecked(at: index, request, number) { $0.records(from: lower, isListed: isListed).json }
    case .owner(let index, let record):
      readChecked(at: index, request, number) { $0.owner(of: record).json }
    case .repair(let node, let source): repair(node, from: source, request, number)
    }
  }

  private func readChecked(
    at index: LogIndex, _ request: VerifyRequest, _ number: UInt64,
    _ body: @escaping @Sendable (KeyValueMachine) -> JSONValue
  ) {
    replica.readCheckedState(at: index, body) { [self] value in
      guard !isOver else { return }
      if let value { return answer(number, .verify(.success(value))) }
      refuse(request, number, .noCheck, "the node no longer has its data as of entry \(index); verify again")
    }
  }

  private func repair(_ node: String, from source: String, _ request: VerifyRequest, _ number: UInt64) {
    let status = replica.currentStatus
    guard node == status.address || node == status.id.description else {
      return refuse(request, number, .refused, "this node is \(status.address); send a repair to its node")
    }
    guard let id = id(of: source) else { return answer(number, .verify(.failure(.unknownMember))) }
    switch replica.beginRepair(from: id) {
    case .success: answer(number, .verify(.success(.bool(true))))
    case .failure(let error): refuse(request, number, .refused, error.description)
    }
  }

  private func refuse(
    _ request: VerifyRequest, _ number: UInt64, _ code: RequestRefusal.Code, _ reason: String
  ) {
    client.refuse(number, RequestRefusal(code, reason), insteadOf: .verify(request))
    pump()
  }
}

extension RecordOwner {
  /// The owner in the form of a reply. A name that isn't text is in base64, as in scans.
  package var json: JSONValue {
    func text(_ bytes: Bytes) -> JSONValue {
      String(validating: bytes, as: UTF8.self)?.json
        ?? JSONValue(["base64": String(decoding: bytes.base64, as: UTF8.self)])
    }
    return .object([
      .init("table", table.json), .init("namespace", namespace.map(text).json),
      .init("key", name.map(text).json), .init("next", end.hexadecimalText.json),
    ])
  }
}

extension ClientOperation {
  /// Whether the operation needs data that the node can trust.
  var usesData: Bool {
    switch self {
    case .write, .writeOnce, .session, .read, .readStale, .watch, .snapshot, .users, .backup: true
    default: false
    }
  }
}

extension RequestRefusal {
  /// The error of a node that is outvoted or being repaired.
  static let withdrawn = RequestRefusal(.notReady, ChangeFeed.withdrawnReason)
}
