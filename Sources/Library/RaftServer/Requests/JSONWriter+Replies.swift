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
    object {
      $0.field("type", json: type)
      $0.field("data", false)
      $0.object("error") {
        $0.field("code", code)
        $0.field("message", message)
        $0.field("outcome", mayBeExecuted ? "unknown" : "not_executed")
        if let leader { $0.field("leader", leader) }
        writeMore(&$0)
      }
    }
  }

  /// Writes an object whose first field is its type.
  package mutating func object(type: String, _ fields: (inout JSONWriter) -> Void) {
    object {
      $0.field("type", type)
      fields(&$0)
    }
  }

  package mutating func writeDone(type: String, more writeMore: (inout JSONWriter) -> Void = { _ in }) {
    object(type: type) {
      $0.field("data", true)
      writeMore(&$0)
    }
  }

  package mutating func write(_ error: ReplicaError, type: String) {
    writeError(
      type: type.json.text, code: error.reason.rawValue, message: error.reason.explanation,
      mayBeExecuted: error.mayHaveRun)
  }

  /// Writes the answer to a request about members, with its `data`.
  package mutating func write(_ result: Result<JSONValue, MembershipError>, type: String) {
    switch result {
    case .success(let data): object(type: type) { $0.field("data", data) }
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
