import RaftCore
import RaftJSON

// The requests for the parts of a document: get_path, put_path and merge.

extension JSONRequestFieldReader {
  /// Reads a path, and checks its syntax.
  private func path(default fallback: String? = nil) throws(RequestRefusal) -> Bytes {
    if let fallback, document["path"] == nil { return Bytes(fallback.utf8) }
    guard let path = document["path"]?.bytes else {
      throw refusal(.badPath, "'path' must be a string, such as \"$.pool.size\"")
    }
    var work = JSONWork(unitsMax: 32 << 20)
    do { _ = try JSONPath(path, &work) } catch {
      guard case .invalid(let reason)? = error as? JSONFailure else {
        throw refusal(.badPath, "the path takes too much work")
      }
      throw refusal(.badPath, reason)
    }
    return path
  }

  func getPath() throws(RequestRefusal) -> ClientOperation {
    let words = [Bytes("json.get".utf8), try key(), Bytes("FORMAT".utf8), Bytes("VERSIONED".utf8)]
    // The space keeps a legacy path such as `indent` from being read as an option.
    let path = try path()
    let word = path.count <= 8 && path.allSatisfy { $0 >= UInt8(ascii: "A") } ? path + [0x20] : path
    return try reading(.run([KeyValueCall(namespace: try namespace(), arguments: words + [word])]))
  }

  func edit(merges: Bool) throws(RequestRefusal) -> KeyChange.Action {
    guard document["ttl"]?.unlessNull == nil else {
      throw refusal(.badTTL, "a change to a part of a value takes no 'ttl'; the key keeps its expiry")
    }
    return .edit(path: try path(default: merges ? "$" : nil), try value(), merges: merges)
  }
}

extension JSONWriter {
  /// Writes the answer to get_path, from the reply to its command.
  mutating func write(selection reply: Reply?, _ age: UInt64??, for template: JSONReplyContext) {
    var (version, values) = (Int64(0), Bytes("[]".utf8))
    switch reply {
    case .null: break
    case .array(let parts) where parts.count == 2:
      if case .integer(let number) = parts[0], case .bulk(let text) = parts[1] {
        (version, values) = (number, text)
      }
    case .error(let text):
      let (error, reply) = (CommandError(text), Reply.error(text))
      let code: String? =
        switch error {
        case .documentTooDeep: "document_too_deep"
        case CommandError(PermissionDenial.loginRequired.text): RequestRefusal.Code.loginRequired.rawValue
        default: reply.signal == .wrongType ? "not_a_document" : reply.isOverBudget ? "too_large" : nil
        }
      guard let code else { return write([reply], for: template) }
      return writeError(type: template.typeText, code: code, message: error.message, mayBeExecuted: false)
    default:
      return writeError(
        type: template.typeText, code: "busy", message: "the read has not run", mayBeExecuted: false)
    }
    object(type: "get_path") {
      $0.object("data") {
        $0.field("values", json: values)
        $0.field("version", UInt64(version))
        if let age { $0.field("age", age?.json ?? .null) }
      }
    }
  }
}
