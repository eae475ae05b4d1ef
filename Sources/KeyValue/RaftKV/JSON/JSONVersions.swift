import RaftCore
import RaftKVSupport
import RaftServer
import RaftText

// The requests about the versions of keys, and their answers.

extension JSONRequest.Kind {
  var isAboutVersions: Bool { [.history, .getAt, .diff, .revert, .eraseVersions].contains(self) }
}

extension JSONRequestFieldReader {
  func versionOperation(_ action: VersionOperation.Action) throws(RequestRefusal) -> ClientOperation {
    let prefix = try prefix(for: action)
    var operation = VersionOperation(
      action, of: prefix == nil ? try key() : prefix ?? [], in: try namespace())
    operation.isPrefix = prefix != nil
    switch action {
    case .list: operation.cursor = try cursor() ?? []
    case .read: operation.from = try point("at")
    case .compare:
      (operation.from, operation.cursor) = (try point("from"), try cursor() ?? [])
      if document["to"]?.unlessNull != nil { operation.to = try point("to") }
    case .revert:
      operation.from = try point("to")
      if let field = document["if_unchanged_since"] {
        guard let revision = field.integer() else {
          throw refusal(.badCondition, "'if_unchanged_since' is a revision")
        }
        operation.unchangedSince = revision
      }
    case .erase: break
    }
    // A condition that is silently ignored would let a write replace what its sender meant to protect.
    for name: StaticString in ["if_version", "if_value", "if_absent"]
    where operation.isWrite && document[name] != nil {
      throw refusal(.badCondition, "this request has no '\(name)'; a revert takes 'if_unchanged_since'")
    }
    return operation.isWrite ? .write(.run([operation.call])) : .read(.run([operation.call]))
  }

  private func prefix(for action: VersionOperation.Action) throws(RequestRefusal) -> Bytes? {
    guard let field = document["prefix"] else { return nil }
    guard action == .compare || action == .revert, document["key"] == nil else {
      throw refusal(.badKey, "only diff and revert take a 'prefix', and then no 'key'")
    }
    guard let prefix = field.bytes, prefix.count <= options.keyBytesMax else {
      throw refusal(
        .badKey, "a 'prefix' is a string of valid Unicode, with at most \(options.keyBytesMax) bytes")
    }
    return prefix
  }

  private func point(_ name: StaticString) throws(RequestRefusal) -> VersionPoint {
    if let revision = document[name]?.integer() { return .revision(revision) }
    guard let field = document[name], field.length <= 64,
      let date = field.string.flatMap(RFC3339DateText.milliseconds)
    else {
      throw refusal(.badMoment, "'\(name)' must be a revision, or a time such as \"2026-01-31T14:03:00Z\"")
    }
    return .date(date)
  }
}

extension JSONWriter {
  /// Writes the reply to a ``VersionOperation``. Returns false for an error that any write can have.
  mutating func write(versions reply: Reply, for template: JSONReplyContext) -> Bool {
    if case .error(let text) = reply {
      let error = CommandError(text)
      guard error.refusalOfSplit == nil, !error.isAboutFullData, !error.isAboutPermission else {
        return false
      }
      let code =
        text == PermissionDenial.loginRequired.text
        ? "login_required" : reply.isOverBudget ? "too_large" : "refused"
      writeError(type: template.typeText, code: code, message: error.message, mayBeExecuted: false)
      return true
    }
    guard case .bulk(let bytes) = reply, let answer = try? VersionAnswer(decoding: bytes) else {
      return false
    }
    if let refusal = answer.refusal, let row = answer.rows.first, let version = row.versions.first {
      write(refusal, of: row.key, version, latest: answer.revision, for: template)
    } else {
      write(answer, as: template.kind)
    }
    return true
  }

  private mutating func write(_ answer: VersionAnswer, as kind: JSONRequest.Kind) {
    guard kind != .revert, kind != .eraseVersions else {
      return writeDone(type: kind.rawValue) {
        $0.field(kind == .revert ? "reverted" : "erased", answer.count)
        if kind == .revert { $0.field("skipped", answer.skipped) }
        $0.field("revision", answer.revision)
      }
    }
    let versions = answer.rows.first?.versions ?? []
    object(type: kind.rawValue) {
      $0.name("data")
      switch kind {
      case .history: $0.array(versions) { $0.write(version: $1) }
      case .getAt: for version in versions.prefix(1) { $0.write(version: version) }
      default:
        $0.array(answer.rows) { writer, row in
          writer.object {
            $0.write(key: row.key ?? [])
            for (name, version) in zip(["from", "to"] as [StaticString], row.versions) {
              $0.field(name) { $0.write(version: version) }
            }
          }
        }
      }
      if kind != .getAt { $0.field("cursor", plain: answer.cursor?.hexadecimal) }
      $0.field("revision", answer.revision)
    }
  }

  private mutating func write(version: KeyVersion) {
    object {
      $0.field("revision", version.revision)
      $0.field(
        "time", version.date == 0 ? JSONValue.null : CalendarTime.text(milliseconds: version.date).json)
      $0.field("user", JSONValue(name: version.user.isEmpty ? nil : version.user))
      $0.field("command", JSONValue(name: version.command.isEmpty ? nil : version.command))
      guard let value = version.value else { return $0.field("absent", true) }
      $0.write(member: value)
      if version.lifetime > 0 { $0.field("ttl") { $0.write(seconds: version.lifetime) } }
    }
  }

  private mutating func write(
    _ refusal: VersionAnswer.Refusal, of key: Bytes?, _ version: KeyVersion, latest: UInt64,
    for template: JSONReplyContext
  ) {
    let subject = key.map { "the key \($0.quotedName)" } ?? "the namespace"
    let time = CalendarTime.text(milliseconds: version.date)
    let (code, message) =
      switch refusal {
      case .turnedOff:
        (
          "no_versions",
          "the namespace keeps no versions; to begin: raftnode config set keep-versions 20 --namespace NAME"
        )
      case .notKept:
        (
          "not_kept",
          "that moment is not kept; \(subject) is known again from revision \(version.revision), and from \(time)"
        )
      case .notReached: ("bad_moment", "that revision lies in the future; the latest is \(latest)")
      case .changed: ("condition_failed", "\(subject) has changed meanwhile, at revision \(version.revision)")
      case .otherType:
        (
          "not_text",
          "\(subject) is or was a \(version.value?.kind.jsonName ?? ""); only strings and documents have versions"
        )
      }
    writeError(type: template.typeText, code: code, message: message, mayBeExecuted: false) {
      if let key { $0.write(key: key) }
      if refusal == .changed { $0.field("version", version.revision) }
      guard refusal == .notKept else { return }
      $0.field("revision", version.revision)
      $0.field("time", time)
    }
  }
}
