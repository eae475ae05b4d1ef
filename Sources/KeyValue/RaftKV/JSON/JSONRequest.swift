import RaftCore
import RaftServer
import RaftTransport

/// The operation that a request asks for. It is indirect, so that passing it on copies one reference.
package indirect enum ClientOperation: Hashable, Sendable {
  /// Proposes a command. The answer is ``ClientAnswer/written(_:)``.
  case write(KeyValueCommand)
  /// Proposes a command of a client session, which runs once however often the client sends it. The answer is
  /// ``ClientAnswer/written(_:)``.
  case writeOnce(KeyValueCommand, SessionStamp)
  /// Opens a client session, or closes the one with this id. The answer is ``ClientAnswer/session(_:)``.
  case session(closing: UInt64?)
  /// Reads the current data (linearizable). The answer is ``ClientAnswer/read(_:)``.
  case read(KeyValueQuery)
  /// Reads this node's data, however old it is. The answer is ``ClientAnswer/readStale(_:age:)``.
  case readStale(KeyValueQuery)
  /// Starts a watch. The answer is ``ClientAnswer/watching(_:_:)``.
  case watch(WatchRequest)
  /// Ends a watch. The answer is ``ClientAnswer/unwatched(_:)``.
  case unwatch(id: Bytes?)
  /// Returns whether lease reads are on. The answer is ``ClientAnswer/leases(_:)``.
  case leases
  /// Returns this node's status, without asking another node. The answer is ``ClientAnswer/status(_:)``.
  case status
  /// Confirms to any client that this node is alive. The answer is ``ClientAnswer/status(_:)``.
  case ping
  /// Changes the membership or the leader. The answer is ``ClientAnswer/administered(_:)``.
  case administer(Administration)
  /// Copies all data. The answer is ``ClientAnswer/snapshot(_:)``.
  case snapshot(SnapshotRequest)
  /// Logs the connection in. The answer is ``ClientAnswer/loggedIn``.
  case logIn(Credentials)
  /// Logs the connection in and runs an operation. The answer is that of the operation.
  case authenticated(Credentials, ClientOperation)
  /// Lists or changes users. The answer is ``ClientAnswer/users(_:)``.
  case users(UserManagementRequest)
  /// Lists, changes, or tests backups. The answer is ``ClientAnswer/backup(_:)``.
  case backup(BackupRequest)
  /// Compares the members' data, or repairs this node's. The answer is ``ClientAnswer/verify(_:)``.
  case verify(VerifyRequest)
  /// Reports the size and the traffic of namespaces. The answer is ``ClientAnswer/usage(_:)``.
  case usage
}

extension ClientOperation {
  /// The approximate memory use in addition to the request's text. The operations of a batch have arrays of
  /// their own.
  fileprivate var overheadBytes: Int {
    switch self {
    case .write(.change(let changes)), .writeOnce(.change(let changes), _): 200 * changes.count
    default: 0
    }
  }
}

extension JSONDocument {
  /// The memory use of a field in addition to its text.
  static let memberBytes = MemoryLayout<Member>.stride
}

/// A request of the JSON protocol that has passed all checks.
struct JSONRequest: Hashable, Sendable {
  enum Kind: String, Hashable, Sendable, CaseIterable {
    case put
    case get
    case delete
    case peers
    case ping
    case status
    case addPeer = "add_peer"
    case member
    case site
    case transfer
    case session
    case snapshot
    case incr
    case getPath = "get_path"
    case putPath = "put_path"
    case merge
    case batch
    case scan
    case namespaces
    case watch
    case unwatch
    case lease
    case login
    case user
    case backup
    case verify
    case repair
    case clock
    case crash
    case config
    case namespace
    case history
    case getAt = "get_at"
    case diff
    case revert
    case eraseVersions = "erase_versions"
    case export
  }

  let operation: ClientOperation
  let template: JSONReplyContext

  static let defaultNamespace = NumberedDatabases.first

  private static let kinds = Kind.allCases.map { (name: Bytes("\"\($0.rawValue)\"".utf8), kind: $0) }

  init(_ document: JSONDocument, options: JSONProtocolOptions) throws(RequestRefusal) {
    let fields = JSONRequestFieldReader(document: document, options: options)
    guard case .object = document.kind else {
      throw fields.refusal(.notAnObject, "a request is a JSON object")
    }
    guard let field = document["type"] else {
      throw fields.refusal(.badType, "the request has no 'type'")
    }
    guard case .string = field.kind else {
      throw fields.refusal(.badType, "'type' must be a string")
    }
    guard let kind = Self.kinds.first(where: { field.hasText($0.name) })?.kind else {
      throw fields.refusal(
        .unknownType,
        "there is no such request; the types are put, get, delete, peers, ping, status, member, "
          + "transfer, session, snapshot, incr, get_path, put_path, merge, batch, scan, namespaces, watch, unwatch, lease, login, user, backup, "
          + "history, get_at, diff, revert, erase_versions, export, config, namespace, site, clock, crash, verify and repair"
      )
    }
    let operation = try fields.authenticated(try fields.stamped(try fields.operation(of: kind)))
    let bytes =
      document.text.count + document.members.count * JSONDocument.memberBytes + operation.overheadBytes
    let template = JSONReplyContext(kind: kind, document: document, bytes: bytes)
    if let text = MisspelledFieldDetector.refusal(of: document, kind, hasWarning: template.warning != nil) {
      throw fields.refusal(.misspelledField, text)
    }
    self.operation = operation
    self.template = template
  }

  /// Creates a request that another protocol has read.
  init(_ operation: ClientOperation, answeredBy template: JSONReplyContext) {
    (self.operation, self.template) = (operation, template)
  }

  /// Returns the request, or the reason why the document isn't one.
  static func read(_ document: JSONDocument, options: JSONProtocolOptions) -> Result<Self, RequestRefusal> {
    do throws(RequestRefusal) { return .success(try Self(document, options: options)) } catch {
      return .failure(error)
    }
  }
}

/// Reads the fields of a request, and attributes errors to its type.
struct JSONRequestFieldReader: JSONRequestFields {
  let document: JSONDocument
  let options: JSONProtocolOptions
  /// The namespace for requests that don't name one.
  var defaultNamespace = JSONRequest.defaultNamespace

  /// The maximum size of a type that the answer repeats, in bytes of its JSON text.
  private static let echoedTypeBytesMax = 256

  var type: Bytes {
    guard let field = document["type"], field.kind == .string, field.length <= Self.echoedTypeBytesMax else {
      return RequestRefusal.unknownType
    }
    return field.copiedText
  }

  func operation(of kind: JSONRequest.Kind) throws(RequestRefusal) -> ClientOperation {
    switch kind {
    case .put, .delete, .incr, .putPath, .merge: return .write(try write(kind))
    case .getPath: return try getPath()
    case .batch:
      return .write(.change(try batch()))
    case .get:
      return try get()
    case .scan:
      return try reading(.page(try page()))
    case .namespaces:
      return document["usage"]?.bool == true ? .usage : try reading(try namespaces())
    case .watch:
      return .watch(try watch())
    case .unwatch:
      return .unwatch(id: try watchID())
    case .lease:
      return try lease()
    case .peers, .status:
      return .status
    case .ping:
      return .ping
    case .login:
      return .logIn(try credentials())
    case .user:
      return .users(try userRequest())
    case .backup:
      return .backup(try backupRequest())
    case .verify: return .verify(try verifyRequest())
    case .repair: return .verify(try repairRequest())
    case .config: return try configOperation()
    case .namespace: return .write(try namespaceOperation().command)
    case .history: return try versionOperation(.list)
    case .getAt: return try versionOperation(.read)
    case .diff: return try versionOperation(.compare)
    case .revert: return try versionOperation(.revert)
    case .eraseVersions: return try versionOperation(.erase)
    case .export: return try export()
    case .member: return .administer(try administration())
    case .site:
      if let split = try splitChange() { return .administer(split) }
      return .administer(try siteChange())
    case .crash: return .administer(try crashDecision())
    case .clock: return .administer(try clockCorrection())
    case .transfer:
      return .administer(try transfer())
    case .session:
      return .session(closing: try number(of: "close"))
    case .snapshot:
      return .snapshot(try SnapshotRequest(self))
    case .addPeer:
      let payload = try text(of: "payload", isRequired: true) ?? ""
      do {
        _ = try Endpoint(payload)
      } catch {
        throw refusal(.badAction, "the payload is the address of a node, host:port: \(error)")
      }
      return .status
    }
  }

  /// The maximum number of operations in a batch that belongs to a session.
  private static let sessionOperationsMax = 32

  /// Returns the write as part of a session if the request names one.
  func stamped(_ operation: ClientOperation) throws(RequestRefusal) -> ClientOperation {
    guard document["session"] != nil, case .write(let command) = operation,
      let session = try number(of: "session")
    else {
      return operation
    }
    guard let sequence = try number(of: "seq"), sequence > 0, session > 0 else {
      throw refusal(
        .badSession, "a write of a session has a 'seq', which is 1 for the first one and then grows")
    }
    let acked = try number(of: "acked") ?? 0
    guard acked < sequence else {
      throw refusal(
        .badSession, "'acked' is \(acked), and must be less than the 'seq' of the write itself, \(sequence)")
    }
    if case .change(let changes) = command, changes.count > Self.sessionOperationsMax {
      throw refusal(
        .badBatch,
        "the batch has \(changes.count) operations; the limit in a session, which stores their replies, is "
          + "\(Self.sessionOperationsMax)")
    }
    return .writeOnce(
      command, SessionStamp(session: session, sequence: sequence, lowestUnacknowledged: acked + 1))
  }

  /// Reads an integer field from 0 to 2⁵³ - 1, the range that all languages read exactly.
  private func number(of name: StaticString) throws(RequestRefusal) -> UInt64? {
    guard let field = document[name] else { return nil }
    guard let value = field.integer(), value < 1 << 53 else {
      throw refusal(.badSession, "\"\(name)\" is a whole number from 0 to 9007199254740991")
    }
    return value
  }

  func key() throws(RequestRefusal) -> Bytes {
    guard let field = document["key"] else {
      throw refusal(.missingKey, "the request has no 'key'")
    }
    guard let key = field.bytes else {
      throw refusal(.badKey, "a key is a string of valid Unicode")
    }
    guard key.count <= options.keyBytesMax else {
      throw refusal(.keyTooLarge, "the key has \(key.count) bytes; the limit is \(options.keyBytesMax)")
    }
    return key
  }

  func namespace() throws(RequestRefusal) -> Bytes {
    guard let field = document["namespace"] else { return defaultNamespace }
    guard let namespace = field.bytes else {
      throw refusal(.badNamespace, "a namespace is a string of valid Unicode")
    }
    guard namespace.count <= options.namespaceBytesMax else {
      throw refusal(
        .namespaceTooLarge,
        "the namespace has \(namespace.count) bytes; the limit is \(options.namespaceBytesMax)")
    }
    return namespace
  }

  func value() throws(RequestRefusal) -> Bytes {
    guard let field = document["value"] else {
      throw refusal(.missingValue, "the put has no 'value'")
    }
    guard field.length <= options.valueBytesMax else {
      throw refusal(
        .valueTooLarge,
        "the value has \(field.length) bytes of JSON; the limit is \(options.valueBytesMax)")
    }
    return field.copiedText
  }
}

extension ClientOperation {
  /// The error for an operation that the node rejects while its data is full; nil if it accepts the
  /// operation.
  ///
  /// An earlier copy of a session's write may have run. Only other writes are certain to have no effect.
  var refusalWhenFull: ReplicaError? {
    switch self {
    case .write(let command) where command.mayGrowData: .notExecuted(.dataFull)
    case .writeOnce(let command, _) where command.mayGrowData: .unknown(.dataFull)
    default: nil
    }
  }

  /// The command of a write; nil for any other operation.
  var writtenCommand: KeyValueCommand? {
    switch self {
    case .write(let command), .writeOnce(let command, _): command
    default: nil
    }
  }
}
