import RaftCore
import RaftJSON

/// An error for a request that was rejected up front. No part of the request was, or will be, executed.
package struct RequestRefusal: Error, Hashable, Sendable {
  /// The error code for programs. Clients see the raw value.
  package enum Code: String, Hashable, Sendable, CaseIterable {
    /// The bytes aren't valid JSON. The connection closes, because the start of the next request is unknown.
    case malformedJSON = "bad_json"
    /// The JSON isn't an object. The connection closes.
    case notAnObject = "not_an_object"
    /// The `type` is missing, or isn't a string.
    case badType = "bad_type"
    /// The request type doesn't exist.
    case unknownType = "unknown_type"
    /// A put, get, or delete has no `key`.
    case missingKey = "missing_key"
    /// The key isn't a string, or isn't valid Unicode.
    case badKey = "bad_key"
    /// The namespace isn't a string, or isn't valid Unicode.
    case badNamespace = "bad_namespace"
    /// A put has no `value`.
    case missingValue = "missing_value"
    /// The key exceeds the limit.
    case keyTooLarge = "key_too_large"
    /// The namespace exceeds the limit.
    case namespaceTooLarge = "namespace_too_large"
    /// The value exceeds the limit.
    case valueTooLarge = "value_too_large"
    /// The request exceeds the limit. The connection closes.
    case requestTooLarge = "request_too_large"
    /// The request is nested too deeply. The connection closes.
    case tooDeep = "too_deep"
    /// The request has too many fields. The connection closes.
    case tooManyFields = "too_many_fields"
    /// The membership change is missing or ambiguous.
    case badAction = "bad_action"
    /// The session, or the sequence number in it, is invalid.
    case badSession = "bad_session"
    /// Clients at this address have opened too many sessions in a short time.
    case tooManySessions = "too_many_sessions"
    /// The snapshot id or offset is invalid.
    case badSnapshot = "bad_snapshot"
    /// A request has a misspelled form of one of its fields and lacks the real one, or a condition that it doesn't take.
    case misspelledField = "misspelled_field"
    /// The condition is invalid.
    case badCondition = "bad_condition"
    /// The time to live is invalid.
    case badTTL = "bad_ttl"
    /// The number to add is invalid.
    case badIncrement = "bad_increment"
    case badPath = "bad_path"
    /// The list of operations is invalid.
    case badBatch = "bad_batch"
    /// The consistency level is unknown.
    case badConsistency = "bad_consistency"
    /// The key range or the cursor is invalid.
    case badScan = "bad_scan"
    /// The moment is neither a revision nor a time.
    case badMoment = "bad_moment"
    /// The watch has no target, or its id is already in use.
    case badWatch = "bad_watch"
    /// The connection has reached its limit of watches.
    case tooManyWatches = "too_many_watches"
    /// The connection has no watch with this id.
    case noWatch = "no_watch"
    /// The switch is neither true nor false.
    case badLease = "bad_lease"
    /// The connection has to log in first.
    case loginRequired = "login_required"
    /// The user doesn't have the permission to make this request.
    case forbidden
    /// The user doesn't exist or is off, or the password is wrong.
    case wrongPassword = "wrong_password"
    /// The credentials or the change to a user are invalid.
    case badUser = "bad_user"
    /// The schedule is invalid, a change refers to a missing schedule, or a backup to this location would
    /// fail.
    case badBackup = "bad_backup"
    /// The setting doesn't exist, or its value is invalid.
    case badConfig = "bad_config"
    /// A field of a request to verify or repair is invalid.
    case badVerify = "bad_verify"
    /// The node no longer has its data as of a check.
    case noCheck = "no_check"
    /// The node can't verify or repair its data now.
    case refused
    /// The node doesn't know the users yet, or its data is in doubt.
    case notReady = "not_ready"
    /// The user has moved to another cluster, together with its namespace.
    case namespaceClosed = "namespace_closed"
    /// This version doesn't support the request.
    case notSupported = "not_supported"
    /// The node's clients use too much memory, and this one uses the most. The connection closes.
    case busy
    /// The node has reached its limit of clients. The connection closes.
    case tooManyConnections = "too_many_connections"
    /// The connection must be encrypted, but isn't. The connection closes.
    case tlsRequired = "tls_required"
    /// The complete request did not arrive in time. The connection closes.
    case deadline
    /// The client closed its side in the middle of a request. The connection closes.
    case incomplete
  }

  package static let loginRequired =
    "this needs a login: send \"auth\":[user,password] with the request, or a login before it"
  package static let forbidden = "this user may not do that"
  package static let guestAdvice = "this cluster has an admin, so log in as a user who may"
  /// The error of a node that is outvoted, being repaired, fenced, or claimed.
  package static let withdrawn = RequestRefusal(
    .notReady,
    "this node's data differs from the others', or is being repaired, or the node is fenced, or has met another cluster; "
      + "use another node, and see raftnode status"
  )
  package static let noSchedule = RequestRefusal(
    .badBackup, "there is no schedule: first run 'raftnode backup schedule'")

  package let code: Code
  /// The error message for people.
  package let message: String
  /// The request's type as JSON text.
  package var type: Bytes

  /// The answer's type if the request's type is unknown.
  package static let unknownType = Bytes(#""error""#.utf8)

  /// Creates the error for a connection that the node closes.
  package init(closing refusal: ClientRefusalReason) {
    switch refusal {
    case .tooManyClients: self.init(.tooManyConnections, refusal.reason)
    case .plainText: self.init(.tlsRequired, refusal.reason)
    case .memory, .memoryTimeout: self.init(.busy, refusal.reason)
    }
  }

  package init(_ code: Code, _ message: String, type: Bytes = Self.unknownType) {
    self.code = code
    self.message = message
    self.type = type
  }

  /// The line to send to the client.
  package var line: Bytes {
    var writer = JSONWriter()
    writer.write(self)
    writer.write(raw: "\n")
    return writer.bytes
  }

  /// Creates the error for bytes that aren't a valid request.
  package init(_ error: JSONError) {
    let code: Code =
      switch error.kind {
      case .malformed: .malformedJSON
      case .tooLarge: .requestTooLarge
      case .tooDeep: .tooDeep
      case .tooManyMembers: .tooManyFields
      }
    self.init(code, error.description)
  }
}
