import RaftCore
import RaftKVSupport
import RaftText

// The answers to the requests that ``JSONRequestFieldReader`` reads in JSONRequest+Features.swift.

extension JSONWriter {
  // MARK: - Writing

  /// Writes the answer to a write that was applied or whose condition failed.
  mutating func write(_ outcome: KeyValueOutcome, for template: JSONReplyContext) {
    switch outcome {
    case .made(let version, let results):
      if template.kind == .batch { return writeBatch(version, results) }
      writeDone(type: template.kind.rawValue) {
        if case .number(let number)? = results.first { $0.field("value", json: NumberText.text(number)) }
        if template.wantsVersion { $0.field("version", version) }
      }
    case .refused(let refusal): write(refusal, for: template)
    case .replies(let replies): write(replies, for: template)
    case .done, .changed: writeDone(template.kind)
    }
  }

  private mutating func writeBatch(_ version: UInt64, _ results: [KeyChangeResult]) {
    writeDone(type: "batch") {
      $0.field("version", version)
      $0.name("results")
      $0.array(results) { writer, result in
        switch result {
        case .put: writer.writeDone(.put)
        case .deleted: writer.writeDone(.delete)
        case .number(let number):
          writer.writeDone(type: "incr") { $0.field("value", json: NumberText.text(number)) }
        }
      }
    }
  }

  private mutating func write(_ refusal: KeyChangeRefusal, for template: JSONReplyContext) {
    let code: String
    let message: String
    switch refusal.reason {
    case .condition:
      code = "condition_failed"
      message =
        refusal.version == 0
        ? "the condition does not hold: there is no such key"
        : "the condition does not hold; the version of the key is \(refusal.version)"
    case .notANumber:
      code = "not_a_number"
      message = "the value is no whole number of 64 bits, so nothing can be added to it"
    case .overflow:
      code = "overflow"
      message = "the sum would be no whole number of 64 bits"
    case .noSuchPath:
      (code, message) = (
        "no_such_path", "the path selects nothing, and no object could get it as a new member"
      )
    case .notADocument: (code, message) = ("not_a_document", "the value is neither JSON nor text")
    case .isString:
      code = "not_a_document"
      message =
        "the value is a string, not a document; store a document with raftnode put --document, JSON.SET, "
        + "or a PUT with Content-Type: application/json"
    case .replacesDocument:
      code = "wrong_type"
      message =
        "the patch would replace the whole value, because they aren't both objects; give a 'path', or put the new value"
    case .tooDeep:
      (code, message) = (
        "document_too_deep", "a document has at most \(JSONText.depthMax) levels"
      )
    case .tooMuchWork:
      code = "too_large"
      message =
        "the request takes too much work or memory; send shorter values or fewer operations, or raise the settings work-limit and work-memory-limit"
    case .loginRequired:
      code = RequestRefusal.Code.loginRequired.rawValue
      message = RequestRefusal.loginRequired
    case .forbidden:
      code = RequestRefusal.Code.forbidden.rawValue
      message = RequestRefusal.forbidden
    }
    writeError(
      type: template.typeText, code: code, message: message, mayBeExecuted: false
    ) { writer in
      if template.kind == .batch { writer.field("operation", UInt64(refusal.position)) }
      writer.field("version", refusal.version)
    }
  }

  // MARK: - Reading

  /// Writes the answer to a read.
  ///
  /// - Parameters:
  ///   - answer: The result of the read.
  ///   - age: The maximum age in milliseconds for a stale read; nil for a current one. The inner value is nil
  ///     if the age is unknown.
  ///   - template: The request.
  mutating func write(_ answer: KeyValueAnswer, _ age: UInt64??, for template: JSONReplyContext) {
    switch answer {
    case .value(let value): write(value: value, nil, age, for: template)
    case .found(let finding):
      let json = finding.value?.json
      guard finding.value == nil || json != nil else { return writeNotText(template) }
      write(value: json, finding, age, for: template)
    case .page(let page): write(page, age, for: template)
    case .namespacePage(let page): write(page, age)
    case .figures(let figures): write(settingsIn: figures, for: template)
    case .forbidden(let needsLogin): writeForbidden(template, needsLogin: needsLogin)
    case .replies(let replies) where template.kind == .getPath:
      write(selection: replies.first, age, for: template)
    case .replies(let closure): write(closure, for: template)
    case .notText, .namespaces, .versions, .clock, .changes, .changed, .forgotten, .position,
      .users, .backups:
      writeNotText(template)
    }
  }

  private mutating func writeForbidden(_ template: JSONReplyContext, needsLogin: Bool) {
    let code: RequestRefusal.Code = needsLogin ? .loginRequired : .forbidden
    writeError(
      type: template.typeText, code: code.rawValue,
      message: needsLogin ? RequestRefusal.loginRequired : RequestRefusal.forbidden, mayBeExecuted: false)
  }

  private mutating func writeNotText(_ template: JSONReplyContext) {
    writeError(
      type: template.typeText, code: "not_text", message: "the value is nothing that JSON can hold",
      mayBeExecuted: false)
  }

  private mutating func write(
    value: Bytes?, _ finding: KeyFinding?, _ age: UInt64??, for template: JSONReplyContext
  ) {
    let hasVersion = finding != nil && template.wantsVersion
    let hasTTL = finding != nil && template.wantsTTL
    var added: [StaticString] = ["value"]
    if hasVersion { added.append("version") }
    if hasTTL { added.append("ttl") }
    if age != nil { added.append("age") }
    reserve(forValueOf: value?.count ?? 0)
    object(type: "get") {
      $0.object("data") {
        $0.writeFields(of: template.document, replacing: added)
        $0.field("value", json: value)
        if hasVersion { $0.field("version", finding?.value?.version ?? 0) }
        if hasTTL {
          $0.name("ttl")
          $0.write(seconds: finding?.lifetime)
        }
        if let age { $0.field("age", age?.json ?? .null) }
      }
    }
  }

  mutating func write(seconds milliseconds: UInt64?) {
    guard let milliseconds else { return write(raw: "null") }
    write(milliseconds / 1_000)
    guard milliseconds % 1_000 > 0 else { return }
    var digits = Bytes("\(1_000 + milliseconds % 1_000)".utf8.dropFirst())
    while digits.last == UInt8(ascii: "0") { digits.removeLast() }
    write(raw: ".")
    write(raw: digits)
  }

  private mutating func write(_ page: KeyPage, _ age: UInt64??, for template: JSONReplyContext) {
    object(type: "scan") {
      $0.name("data")
      $0.array(page.items) { writer, item in
        writer.object {
          $0.write(key: item.key)
          if template.wantsValues { $0.write(member: item.value) }
          if template.wantsVersion { $0.field("version", item.value.version) }
        }
      }
      $0.write(endOf: page, age)
    }
  }

  /// Writes the fields that follow the keys of a page.
  mutating func write(endOf page: KeyPage, _ age: UInt64??) {
    field("cursor", plain: page.next?.hexadecimal)
    field("index", page.index)
    if let age { field("age", age?.json ?? .null) }
  }

  private mutating func write(_ page: NamespacePage, _ age: UInt64??) {
    object(type: "namespaces") {
      $0.name("data")
      $0.array(page.names) { $0.write(JSONValue(name: $1)) }
      $0.field("cursor", plain: page.next?.hexadecimal)
      if let age { $0.field("age", age?.json ?? .null) }
    }
  }

  /// Makes room for a long value and the fields around it. Otherwise, the closing brace would double the buffer.
  private mutating func reserve(forValueOf count: Int) {
    if count >= 256 << 10, count >= bytes.count { bytes.reserveCapacity(bytes.count + count + 32 << 10) }
  }

  /// Writes a value as a further field of an object.
  mutating func write(member value: StoredValue) {
    if let json = value.json {
      reserve(forValueOf: json.count)
      field("value", json: json)
    } else if value.kind == .string {
      reserve(forValueOf: value.payload.count / 3 * 4)
      field("value_base64", plain: value.payload.base64)
    } else {
      field("kind", value.kind.jsonName)
    }
  }
}
