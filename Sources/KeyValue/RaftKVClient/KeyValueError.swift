/// The error of a call to a ``KeyValueStore``. After a write, check ``mayHaveBeenApplied`` first.
public struct KeyValueError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The kind of an error. Besides the codes named here, it can be any error code of the JSON protocol.
  public struct Code: RawRepresentable, Hashable, Sendable, CustomStringConvertible {
    /// The code as a word, for logs and metrics.
    public let rawValue: String

    /// Creates a code from its word.
    public init(rawValue: String) { self.rawValue = rawValue }

    /// The code as a word.
    public var description: String { rawValue }

    /// The task was cancelled.
    public static let cancelled = Code(rawValue: "cancelled")
    /// No node completed the call in time. The message names the last obstacle.
    public static let timedOut = Code(rawValue: "timed_out")
    /// The store is closed, or its embedded node has stopped.
    public static let closed = Code(rawValue: "closed")
    /// The condition of a write doesn't hold.
    public static let conditionFailed = Code(rawValue: "condition_failed")
    /// The stored value isn't of the requested type.
    public static let wrongType = Code(rawValue: "wrong_type")
    /// An argument is invalid, or a value can't be encoded as JSON.
    public static let invalidArgument = Code(rawValue: "invalid_argument")
    /// A key, value or batch exceeds a limit of the node.
    public static let tooLarge = Code(rawValue: "too_large")
    /// The sum doesn't fit into 64 bits.
    public static let overflow = Code(rawValue: "overflow")
    /// The data has reached the limit of the node or of its namespace, and the write could make it grow.
    public static let dataFull = Code(rawValue: "data_full")
    /// Another cluster owns the namespace since a split. The message names it.
    public static let namespaceClosed = Code(rawValue: "namespace_closed")
    /// The cluster dropped the store's session while the outcome of a write was unknown.
    public static let sessionExpired = Code(rawValue: "session_expired")
    /// No node remembers all changes that a watch has yet to report. Read the data again.
    public static let historyLost = Code(rawValue: "history_lost")
    /// The lock is no longer held with this fencing token.
    public static let lockLost = Code(rawValue: "lock_lost")
    /// Another client held the lock for as long as the caller was willing to wait.
    public static let lockHeld = Code(rawValue: "lock_held")
    /// The cluster requires a user.
    public static let loginRequired = Code(rawValue: "login_required")
    /// The user doesn't exist or is switched off, or the password is wrong.
    public static let wrongPassword = Code(rawValue: "wrong_password")
    /// The user doesn't have permission.
    public static let forbidden = Code(rawValue: "forbidden")
    /// The nodes require TLS, and the store was given no ``KeyValueStore/Security``.
    public static let tlsRequired = Code(rawValue: "tls_required")
    /// The store and the nodes couldn't agree on encryption, or one side doesn't trust the other.
    public static let tlsFailed = Code(rawValue: "tls_failed")
    /// A Redis command replied with an error that has no other code. The message is its text.
    public static let commandFailed = Code(rawValue: "command_failed")
    /// A Redis command was sent, but its reply was lost, and repeating it wouldn't be safe.
    public static let outcomeUnknown = Code(rawValue: "outcome_unknown")

    /// A connection broke, or its node stayed silent. Callers never see this, because the store tries again.
    static let unreachable = Code(rawValue: "unreachable")
    static let namespaceMoving = Code(rawValue: "namespace_moving")
    static let stopping = Code(rawValue: "stopping")
    static let unreadable = Code(rawValue: "unreadable")
    static let notSupportedYet = Code(rawValue: "not_supported_yet")
  }

  /// The kind of error.
  public internal(set) var code: Code
  /// The cause, for people.
  public internal(set) var message: String
  /// The key, or the name of the lock, that the error is about; nil if there isn't exactly one.
  public internal(set) var key: String?
  /// Whether the write may have taken effect, or may still. If so, it does at most once. If not, the caller
  /// can safely repeat it. Always false for a read.
  public internal(set) var mayHaveBeenApplied = false
  /// The version that the key has, after ``Code/conditionFailed``; 0 if the key is absent.
  public internal(set) var currentVersion: UInt64?
  /// The position in its batch of the operation that failed.
  var operation: Int?
  /// The token that is no longer valid, after ``Code/lockLost``.
  var lostToken: FencingToken?
  /// The process that holds the lock, after ``Code/lockHeld``; nil if it is unknown.
  package internal(set) var holder: LockHolder?

  init(_ code: Code, _ message: String, key: String? = nil) {
    (self.code, self.message, self.key) = (code, message, key)
  }

  /// The key, the cause, and whether a write may have been applied.
  public var description: String {
    (key.map { "\($0.debugDescription): " } ?? "") + message
      + (mayHaveBeenApplied ? " (the write may have been applied)" : "")
      + (holder.map { ": \($0)" } ?? "")
  }

  static let cancelled = KeyValueError(.cancelled, "the task was cancelled")
  static let closed = KeyValueError(.closed, "the store is closed")
  static let unreadable = KeyValueError(.unreadable, "the node's answer lacks a field; is it a raftnode?")

  /// Returns the error with `key`, unless it names one already.
  func about(_ key: String?) -> KeyValueError {
    var error = self
    error.key = self.key ?? key
    return error
  }
}

// MARK: - Errors of the JSON protocol

extension KeyValueError {
  /// Takes the fields that every error of the protocol has.
  package init(code word: String, message: String, outcome: String?) {
    self.init(Code(ofProtocol: word), message)
    // These two report an unknown outcome only because of earlier copies, which the client knows better.
    mayHaveBeenApplied = outcome != "not_executed" && code != .sessionExpired && code != .dataFull
  }

  /// Describes a request that a node hasn't answered.
  package init(unanswered message: String, mayHaveArrived: Bool) {
    self.init(.unreachable, message)
    mayHaveBeenApplied = mayHaveArrived
  }

  /// Reads the `error` of an answer.
  init(refusal: NodeResponseMessage) {
    self.init(
      code: refusal["code"]?.string ?? "", message: refusal["message"]?.string ?? "the node gave no reason",
      outcome: refusal["outcome"]?.string)
    currentVersion = code == .conditionFailed ? refusal["version"]?.integer() : nil
    operation = refusal["operation"]?.integer(Int.self)
  }

  /// Whether the state machine itself rejected the write. A session gives every copy of a write the same
  /// such answer, so no earlier copy has taken effect either.
  var isVerdict: Bool {
    [.conditionFailed, .wrongType, .overflow, .namespaceMoving, .notKept, .noVersions].contains(code)
  }

  var isTemporary: Bool { code.isTemporary }

  /// Whether a node doesn't accept the connection. Another node may, for example while keys are replaced.
  var isRejection: Bool { [.tlsFailed, .tlsRequired, .loginRequired].contains(code) }
}

extension KeyValueError.Code {
  /// Whether the same request can succeed later, or on another node.
  package var isTemporary: Bool {
    [
      "unreachable", "no_leader", "deadline", "not_ready", "busy", "stopping", "snapshot", "leader_changed",
      "too_many_connections", "too_many_sessions", "too_many_watches", "not_leader", "namespace_moving",
    ].contains(rawValue)
  }

  fileprivate init(ofProtocol word: String) {
    switch word {
    case "not_text", "not_a_number": self = .wrongType
    case "compacted": self = .historyLost
    case "too_deep": self = .tooLarge
    case _ where word.hasSuffix("too_large"): self = .tooLarge
    case _ where word.hasPrefix("bad_"): self = .invalidArgument
    default: self.init(rawValue: word)
    }
  }
}
