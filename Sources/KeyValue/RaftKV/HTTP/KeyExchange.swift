import RaftCore
import RaftKVSupport
import RaftServer

/// One HTTP request for keys, as a value without I/O: the operations that it takes, and the response to their answers.
package struct KeyExchange {
  package enum Step {
    case run(ClientOperation)
    case respond(HTTPResponse)
  }

  private enum Plan {
    /// The JSON protocol's answer is the body.
    case relay(ClientOperation)
    case get(ClientOperation)
    case list(ClientOperation, match: Bytes?, hasValues: Bool)
    case members(MemberListing)
    case change(KeyChange)
    /// A command for which the JSON protocol has no request.
    case call(KeyValueCall)
  }

  /// The number of times that a write is tried whose key changes between its read and itself.
  private static let attemptsMax = 8

  let action: KeyRoute.Action
  let template: JSONReplyContext
  private var plan: Plan
  private let conditions: VersionConditions
  private let keepsLifetime: Bool
  /// The version that the running write requires; nil for any.
  private var expectedVersion: UInt64?
  private var attempts = 0

  init(
    _ action: KeyRoute.Action, _ kind: JSONRequest.Kind, _ fields: JSONRequestFieldReader,
    _ conditions: VersionConditions, keepsLifetime: Bool
  ) throws(RequestRefusal) {
    (self.action, self.conditions, self.keepsLifetime) = (action, conditions, keepsLifetime)
    template = JSONReplyContext(kind: kind, document: fields.document, bytes: fields.document.text.count)
    expectedVersion = conditions.soleVersion
    switch action {
    case .get where kind == .getAt: plan = .get(try fields.operation(of: kind))
    case .get:
      plan = .get(try fields.reading(.lookup(namespace: try fields.namespace(), key: try fields.key())))
    case .put, .merge, .delete: plan = .change(try fields.change(kind))
    case .list: plan = try Self.listing(fields)
    case .members: plan = .members(try MemberListing(fields))
    case .getField: plan = .get(.read(.run([try Self.call(for: action, fields)])))
    case .putField, .deleteField, .setLifetime, .removeLifetime:
      plan = .call(try Self.call(for: action, fields))
    case .watch:
      var watch = try fields.watch()
      (watch.hasProgress, watch.hasValues) = (true, try fields.hasValues())
      plan = .relay(.watch(watch))
    case .history, .eraseVersions, .diff, .revert, .namespaces, .describe:
      plan = .relay(try fields.operation(of: kind))
    }
  }

  private static func listing(_ fields: JSONRequestFieldReader) throws(RequestRefusal) -> Plan {
    var page = try fields.page()
    page.hasValues = page.hasValues && fields.document["values"] != nil
    page.delimiters = Set(fields.document["delimiter"]?.bytes ?? []).sorted()
    page.prefixLength = fields.document["prefix"]?.bytes?.count ?? 0
    guard page.delimiters.allSatisfy({ $0 < 0x80 }) else {
      throw fields.refusal(.badScan, "each character of a 'delimiter' ends a prefix, and must be ASCII")
    }
    return .list(
      try fields.reading(.page(page)), match: fields.document["match"]?.bytes, hasValues: page.hasValues)
  }

  private static func call(for action: KeyRoute.Action, _ fields: JSONRequestFieldReader)
    throws(RequestRefusal)
    -> KeyValueCall
  {
    var (name, rest) = ("persist", [Bytes]())
    if action == .setLifetime {
      guard let milliseconds = try fields.ttl() else {
        throw fields.refusal(.badTTL, "the request has no 'ttl'")
      }
      (name, rest) = ("pexpire", [Bytes("\(milliseconds)".utf8)])
    } else if action != .removeLifetime {
      guard let field = fields.document["field"]?.bytes else {
        throw fields.refusal(.missingKey, "the request has no 'field'")
      }
      (name, rest) = (action == .getField ? "hget" : action == .putField ? "hset" : "hdel", [field])
      if let value = fields.document["value"]?.bytes { rest.append(value) }
    }
    return KeyValueCall(
      namespace: try fields.namespace(), arguments: [Bytes(name.utf8), try fields.key()] + rest)
  }

  // MARK: - Operations

  /// Whether a write depends on more than one version of its key. It then reads the key, and requires what it has read.
  private var readsFirst: Bool { keepsLifetime || !conditions.isEmpty && conditions.soleVersion == nil }

  package var firstOperation: ClientOperation {
    switch plan {
    case .relay(let operation), .get(let operation), .list(let operation, _, _): operation
    case .members(let listing): listing.firstOperation
    case .change(let change) where readsFirst: .read(.lookup(namespace: change.namespace, key: change.key))
    case .call(let call) where readsFirst:
      .read(.lookup(namespace: call.namespace, key: Bytes(call.arguments.slice(1))))
    case .change(let change): write(change, keeping: nil)
    case .call(let call): write(call)
    }
  }

  private func write(_ change: KeyChange, keeping milliseconds: UInt64?) -> ClientOperation {
    var change = change
    change.condition.version = expectedVersion
    if keepsLifetime, case .put(let value, _) = change.action {
      change.action = .put(value, milliseconds: milliseconds)
    }
    return .write(.change([change]))
  }

  private func write(_ call: KeyValueCall) -> ClientOperation {
    let watched = expectedVersion.map {
      [WatchedKey(namespace: call.namespace, key: Bytes(call.arguments.slice(1)), version: $0)]
    }
    return .write(.run([call], watched: watched ?? []))
  }

  // MARK: - Answers

  /// Returns what follows an answer; nil if the response has the JSON protocol's text of it, as for most errors.
  ///
  /// - Parameter permissions: Returns those of the user; nil if everything is allowed.
  package mutating func step(after answer: ClientAnswer, permissions: () -> UserPermissions?) -> Step? {
    do throws(KeyAPIError) {
      switch answer {
      case .written(.success(let outcome)): return try step(after: outcome)
      case .read(.success(let answer)): return try step(afterRead: answer, age: nil, permissions)
      case .readStale(.success(let answer), let age):
        return try step(afterRead: answer, age: age, permissions)
      default: return nil
      }
    } catch {
      return .respond(error.response)
    }
  }

  private mutating func step(after outcome: KeyValueOutcome) throws(KeyAPIError) -> Step? {
    switch (plan, outcome) {
    case (.change, .made) where action == .delete: return .respond(HTTPResponse(.noContent))
    case (.change, .made(let version, _)):
      return .respond(HTTPResponse(expectedVersion == 0 ? .created : .noContent, version: version))
    case (.change, .refused(let refusal)) where refusal.reason == .condition && readsFirst: return try retry()
    case (.call, .changed):
      guard readsFirst else { throw .conditionFailed(version: nil) }
      return try retry()
    case (.call, .replies(let replies)):
      guard try Self.haveNoError(replies) else { return nil }
      guard action != .setLifetime || replies != [.integer(0)] else { throw .notFound }
      return .respond(HTTPResponse(.noContent))
    default: return nil
    }
  }

  private mutating func retry() throws(KeyAPIError) -> Step {
    attempts += 1
    guard attempts < Self.attemptsMax else { throw KeyAPIError(.busy, "the key keeps changing; try again") }
    return .run(firstOperation)
  }

  /// Throws the error of a command, or returns false if any request can have it.
  private static func haveNoError(_ replies: [Reply]) throws(KeyAPIError) -> Bool {
    for (position, reply) in replies.enumerated() {
      guard case .error(let text) = reply else { continue }
      let error = CommandError(text)
      if position == 0, error.refusalOfSplit != nil || error.isAboutFullData || error.isAboutPermission {
        return false
      }
      let code = reply.signal == .wrongType ? "wrong_type" : reply.isOverBudget ? "too_large" : "refused"
      throw KeyAPIError(text == PermissionDenial.loginRequired.text ? "login_required" : code, error.message)
    }
    guard !replies.isEmpty else { throw KeyAPIError(.busy, "the request has not run; try again") }
    return true
  }

  /// - Parameter age: That of a stale read, if it is known.
  private mutating func step(
    afterRead answer: KeyValueAnswer, age: UInt64?, _ permissions: () -> UserPermissions?
  )
    throws(KeyAPIError) -> Step?
  {
    switch (plan, answer) {
    case (.get, .found(let finding)):
      guard var response = try response(with: finding.value, version: finding.value?.version) else {
        return nil
      }
      if let left = finding.lifetime {
        var seconds = JSONWriter()
        seconds.write(seconds: left)
        response = response.adding("Raftnode-TTL", String(decoding: seconds.bytes, as: UTF8.self))
      }
      return .respond(age.map { response.adding("Raftnode-Age", "\($0)") } ?? response)
    case (.get, .replies(let replies)) where action == .getField:
      guard try Self.haveNoError(replies) else { return nil }
      guard case .bulk(let value) = replies[0] else {
        throw KeyAPIError("not_found", "there is no such field")
      }
      return .respond(HTTPResponse(string: value))
    case (.get, .replies(let replies)):
      guard case .bulk(let bytes)? = replies.first, let versions = try? VersionAnswer(decoding: bytes),
        versions.refusal == nil, let former = versions.rows.first?.versions.first
      else { return nil }
      return try response(with: former.value, version: former.revision).map(Step.respond)
    case (.list(let operation, let match, let hasValues), .page(let page)):
      do throws(CommandError) {
        let page = try page.filtered(for: permissions(), matching: match)
        return .respond(
          Self.response(with: page, hasValues: hasValues, age: operation.isStale ? .some(age) : nil))
      } catch {
        throw KeyAPIError(
          "too_large", "matching the keys takes too much work; use a lower 'limit' or a simpler pattern")
      }
    case (.members(var listing), .page(let page)):
      let operation = try listing.operation(for: page.items.first?.value)
      plan = .members(listing)
      return .run(operation)
    case (.members(let listing), .replies(let replies)):
      return try Self.haveNoError(replies) ? .respond(try listing.response(to: replies)) : nil
    case (.change(let change), .found(let finding)):
      try expect(finding)
      return .run(write(change, keeping: finding.lifetime.map { max($0, 1) }))
    case (.call(let call), .found(let finding)):
      try expect(finding)
      return .run(write(call))
    default: return nil
    }
  }

  private mutating func expect(_ finding: KeyFinding) throws(KeyAPIError) {
    let version = finding.value?.version ?? 0
    guard conditions.requirementHolds(for: version), !conditions.excludes(version) else {
      throw .conditionFailed(version: version)
    }
    expectedVersion = version
  }

  // MARK: - Responses

  /// Returns nil for a value that has neither bytes nor a JSON form.
  private func response(with value: StoredValue?, version: UInt64?) throws(KeyAPIError) -> HTTPResponse? {
    guard let value, let version else { throw .notFound }
    guard value.kind == .string || value.kind == .json else { return nil }
    guard conditions.requirementHolds(for: version) else { throw .conditionFailed(version: version) }
    guard !conditions.excludes(version) else { return HTTPResponse(.notModified, version: version) }
    var response =
      value.kind == .json
      ? HTTPResponse(.ok, type: "application/json", body: value.payload) : HTTPResponse(string: value.payload)
    response.version = version
    return response
  }

  private static func response(with page: KeyPage, hasValues: Bool, age: UInt64??) -> HTTPResponse {
    var writer = JSONWriter()
    writer.object(type: "scan") {
      $0.name("data")
      $0.array(page.items) { writer, item in
        writer.object {
          $0.write(key: item.key)
          if hasValues { $0.write(member: item.value) } else { $0.field("kind", item.value.kind.jsonName) }
          $0.field("version", item.value.version)
        }
      }
      $0.name("prefixes")
      $0.array(page.prefixes) { writer, prefix in writer.object { $0.write(key: prefix) } }
      $0.write(endOf: page, age)
    }
    return HTTPResponse(json: writer)
  }
}

extension HTTPResponse {
  /// Creates the response with a client's bytes, under a type that no browser runs or renders.
  fileprivate init(string bytes: Bytes) {
    let isText = String(validating: bytes, as: UTF8.self) != nil
    self.init(.ok, type: isText ? "text/plain; charset=utf-8" : "application/octet-stream", body: bytes)
  }
}
