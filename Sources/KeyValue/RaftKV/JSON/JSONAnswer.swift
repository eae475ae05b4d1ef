import RaftCore
import RaftServer

/// The result of an operation, as reported by the node that ran it. The large and rare cases are indirect.
package enum ClientAnswer: Sendable {
  /// The result of a ``ClientOperation/write(_:)``.
  case written(Result<KeyValueOutcome, ReplicaError>)
  /// A write has waited for its turn until its deadline.
  case expired(AdmissionWaitReason)
  /// The result of a ``ClientOperation/read(_:)``.
  case read(Result<KeyValueAnswer, ReplicaError>)
  /// The node's status, for a ``ClientOperation/status``.
  indirect case status(NodeStatus)
  /// The result of a ``ClientOperation/administer(_:)``.
  indirect case administered(Result<JSONValue, MembershipError>)
  /// The result of a ``ClientOperation/session(closing:)``, with the id of the session if one was opened.
  case session(Result<UInt64?, ReplicaError>)
  /// The result of a ``ClientOperation/readStale(_:)``, and its maximum age in milliseconds; nil if the age
  /// is unknown.
  case readStale(Result<KeyValueAnswer, ReplicaError>, age: UInt64?)
  /// The result of a ``ClientOperation/watch(_:)``, with the revision from which the client receives
  /// changes.
  indirect case watching(WatchRequest, Result<UInt64, ReplicaError>)
  /// The result of a ``ClientOperation/unwatch(id:)``.
  case unwatched(id: Bytes?)
  /// The result of a ``ClientOperation/leases``.
  case leases(Bool)
  /// The result of a ``ClientOperation/snapshot(_:)``.
  indirect case snapshot(Result<SnapshotReply, ReplicaError>)
  /// The result of a ``ClientOperation/logIn(_:)``.
  case loggedIn
  /// The result of a ``ClientOperation/users(_:)``, with the list of users if the client asked for it.
  case users(Result<[User]?, ReplicaError>)
  /// The result of a ``ClientOperation/backup(_:)``.
  indirect case backup(Result<BackupReply, ReplicaError>)
  /// The result of a ``ClientOperation/verify(_:)``, with the `data` of the reply.
  indirect case verify(Result<JSONValue, MembershipError>)
  /// The result of a ``ClientOperation/usage``, with the `data` of the reply.
  indirect case usage(JSONValue)
}

extension ClientAnswer {
  /// The approximate memory use in bytes.
  package var bytes: Int {
    switch self {
    case .status(let status): status.members.count * 200
    case .read(.success(let answer)), .readStale(.success(let answer), _): answer.bytes
    case .snapshot(.success(.piece(_, _, let piece))): piece.count
    default: 0
    }
  }
}

extension KeyValueAnswer {
  fileprivate var bytes: Int {
    switch self {
    case .value(let value): value?.count ?? 0
    case .found(let finding): finding.value?.payload.count ?? 0
    case .page(let page): page.items.reduce(0) { $0 + $1.key.count + $1.value.payload.count + 160 }
    case .namespacePage(let page): page.names.reduce(0) { $0 + $1.count + 64 }
    case .replies(let replies): replies.first?.bytes ?? 0
    default: 0
    }
  }
}

/// The parts of a running request that its answer needs.
struct JSONReplyContext: Hashable, Sendable {
  let kind: JSONRequest.Kind
  /// The request itself, if the answer repeats its fields.
  let document: JSONDocument?
  /// Whether the answer includes versions.
  let wantsVersion: Bool
  /// Whether the answer includes the remaining time to live.
  let wantsTTL: Bool
  /// Whether a scan includes values.
  let wantsValues: Bool
  /// The approximate memory use of the request until it's answered, in bytes.
  let bytes: Int
  /// The remark on a field that is ignored; nil if there is none.
  let warning: String?

  /// The request's type as JSON text.
  var typeText: Bytes { Bytes("\"\(kind.rawValue)\"".utf8) }

  init(kind: JSONRequest.Kind, document: JSONDocument, bytes: Int) {
    self.bytes = bytes
    self.kind = kind
    warning = MisspelledFieldDetector.text(for: document, kind)
    self.document =
      switch kind {
      case .get, .ping, .config: document
      default: nil
      }
    wantsVersion = document["version"]?.bool == true
    wantsTTL = document["ttl"]?.bool == true
    wantsValues = document["values"].map { $0.bool == true } ?? true
  }
}

extension JSONWriter {
  /// Writes the answer to a request.
  mutating func write(_ answer: ClientAnswer, for template: JSONReplyContext) {
    switch answer {
    case .written(.success(let outcome)): write(outcome, for: template)
    case .read(.success(let answer)): write(answer, nil, for: template)
    case .readStale(.success(let answer), let age): write(answer, .some(age), for: template)
    case .written(.failure(let error)), .read(.failure(let error)), .readStale(.failure(let error), _),
      .watching(_, .failure(let error)):
      write(error, for: template)
    default: write(withoutData: answer, for: template)
    }
    if let warning = template.warning { extendObject { $0.field("warning", warning) } }
  }

  private mutating func write(withoutData answer: ClientAnswer, for template: JSONReplyContext) {
    switch (template.kind, answer) {
    case (_, .expired(let wait)):
      writeError(
        type: template.typeText, code: ReplicaError.Reason.deadline.rawValue, message: wait.explanation,
        mayBeExecuted: false)
    case (.watch, .watching(let request, .success(let index))): write(request, from: index)
    case (.login, .loggedIn), (.user, .users(.success(nil))): writeDone(template.kind)
    case (.user, .users(.success(let users?))): write(users)
    case (.user, .users(.failure(let error))): write(error, for: template)
    case (.backup, .backup(let result)): write(result)
    case (_, .verify(let result)): write(result, type: template.kind.rawValue)
    case (_, .usage(let data)): object(type: "namespaces") { $0.field("data", data) }
    case (.unwatch, .unwatched): writeDone(template.kind)
    case (.lease, .leases(let isOn)): writeDone(type: "lease") { $0.field("on", isOn) }
    case (.session, .session(let result)):
      switch result {
      case .success(nil): writeDone(template.kind)
      case .success(let id?): writeDone(type: "session") { $0.field("session", id) }
      case .failure(let error): write(error, for: template)
      }
    case (.snapshot, .snapshot(let result)): write(result)
    case (.ping, .status(let status)):
      let cluster = template.document?["member_of"]?.string
      let own: [StaticString] = cluster == nil ? ["is_alive", "addr"] : ["is_alive", "addr", "is_member"]
      object {
        $0.writeFields(of: template.document, replacing: own)
        $0.field("is_alive", true)
        $0.field("addr", status.address)
        if let cluster { $0.field("is_member", status.continues(cluster)) }
      }
    case (.peers, .status(let status)):
      writePeers(status)
    case (.addPeer, .status(let status)):
      writeKnownPeers(status)
    case (.status, .status(let status)):
      write(status.json)
    case (.member, .administered(let result)), (.transfer, .administered(let result)),
      (.lease, .administered(let result)), (.clock, .administered(let result)),
      (.site, .administered(let result)), (.crash, .administered(let result)):
      write(result, type: template.kind.rawValue)
    default:
      preconditionFailure("a request is given the answer that its operation asks for")
    }
  }

  // MARK: - Put, get and delete

  mutating func writeDone(_ kind: JSONRequest.Kind) { writeDone(type: kind.rawValue) }

  private mutating func write(_ error: ReplicaError, for template: JSONReplyContext) {
    write(error, type: template.kind.rawValue)
  }

  /// Writes the fields of a request. It omits passwords, and fields that the answer itself adds. If a field is
  /// repeated, the last one counts.
  mutating func writeFields(of document: JSONDocument?, replacing names: [StaticString]) {
    guard let document else { return }
    for member in document.distinctMembers where !document.text.has("auth", at: member.name) {
      if !names.contains(where: { document.text.has($0, at: member.name) }) { field(member, of: document) }
    }
  }

  // MARK: - Node status

  private mutating func writePeers(_ status: NodeStatus) {
    let others = status.members.filter { $0.address != status.leaderAddress }
    object(type: "peers") {
      $0.field("peers", others.map(\.address).json)
      // These lists follow the first one, in the same order, so that clients that read only a thousand bytes
      // still find the addresses there.
      $0.field("roles", others.map { $0.isVoter ? "voter" : "learner" }.json)
      $0.field("reachable", others.map(\.isReachable).json)
    }
  }

  /// Changes nothing, because nodes join by themselves. The answer explains that in its last field.
  private mutating func writeKnownPeers(_ status: NodeStatus) {
    object(type: "add_peer") {
      $0.field("payload", status.members.map(\.address).filter { $0 != status.address }.json)
      $0.field("added", false)
      $0.field(
        "message", "a node joins by itself: start it with --peers naming any member; nothing was changed")
    }
  }
}

extension ClientAnswer {
  var counted: (kind: RequestKind, outcome: RequestOutcomeMetricLabel) {
    switch self {
    case .written(let result): (.write, RequestOutcomeMetricLabel(result))
    case .expired: (.write, .notExecuted)
    case .session(let result): (.write, RequestOutcomeMetricLabel(result))
    case .read(let result), .readStale(let result, _): (.read, RequestOutcomeMetricLabel(result))
    case .watching(_, let result): (.other, RequestOutcomeMetricLabel(result))
    case .users(let result): (.other, RequestOutcomeMetricLabel(result))
    case .snapshot(let result): (.other, RequestOutcomeMetricLabel(result))
    case .backup(let result): (.other, RequestOutcomeMetricLabel(result))
    case .status, .administered, .unwatched, .leases, .loggedIn, .verify, .usage: (.other, .ok)
    }
  }
}
