import RaftCore
import RaftJSON

extension JSONWriter {
  /// Writes the answer to a rejected request.
  package mutating func write(_ refusal: RequestRefusal) {
    writeError(
      type: refusal.type, code: refusal.code.rawValue, message: refusal.message, mayBeExecuted: false)
  }

  /// On errors, `data` is false and never a string, because existing clients treat any truthy value as
  /// success.
  package mutating func writeError(
    type: Bytes, code: String, message: String, mayBeExecuted: Bool, leader: String? = nil,
    more writeMore: (inout JSONWriter) -> Void = { _ in }
  ) {
    write(raw: #"{"type":"#)
    write(raw: type)
    write(raw: #","data":false,"error":{"code":"#)
    write(code)
    write(raw: #","message":"#)
    write(message)
    write(raw: #","outcome":"#)
    write(mayBeExecuted ? "unknown" : "not_executed")
    if let leader {
      write(raw: #","leader":"#)
      write(leader)
    }
    writeMore(&self)
    write(raw: "}}")
  }

  package mutating func writeDone(type: String) {
    write(raw: #"{"type":"#)
    write(type)
    write(raw: #","data":true}"#)
  }

  package mutating func write(_ error: ReplicaError, type: String) {
    writeError(
      type: type.json.text, code: error.reason.rawValue, message: error.reason.explanation,
      mayBeExecuted: error.mayHaveRun)
  }

  /// Writes the answer to a request about members, with its `data`.
  package mutating func write(_ result: Result<JSONValue, MembershipError>, type: String) {
    switch result {
    case .success(let data): write(JSONValue.object([.init("type", type.json), .init("data", data)]))
    case .failure(.failed(let failure)): write(failure, type: type)
    case .failure(let error):
      var leader: String?
      if case .notLeader(let address) = error { leader = address }
      writeError(
        type: type.json.text, code: error.code, message: error.description, mayBeExecuted: false,
        leader: leader)
    }
  }
}

extension MembershipError {
  /// The error code for programs.
  fileprivate var code: String {
    switch self {
    case .notLeader: "not_leader"
    case .refused: "refused"
    case .unknownMember: "not_a_member"
    case .notTransferred: "refused"
    case .waiting: "waiting"
    case .failed(let error): error.reason.rawValue
    }
  }
}
