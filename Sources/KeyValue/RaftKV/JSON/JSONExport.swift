import RaftCore
import RaftKVSupport
import RaftServer
import RaftText

// The request for a page of an export, and its answer.

extension JSONRequestFieldReader {
  func export() throws(RequestRefusal) -> ClientOperation {
    guard let query = ExportQuery.query(in: try namespace(), after: try cursor() ?? []) else {
      throw refusal(.badScan, "a 'cursor' must come from the reply to the previous request")
    }
    return .read(query)
  }
}

extension JSONWriter {
  /// Writes the reply to an ``ExportQuery``. Returns false for an error that any request can have.
  mutating func write(export reply: Reply, for template: JSONReplyContext) -> Bool {
    if case .error = reply { return write(versions: reply, for: template) }
    guard case .array(let parts) = reply, case .bulk(let page)? = parts.first else {
      writeError(
        type: template.typeText, code: "compacted",
        message: "the export can't keep up with the changes of the namespace; start again without a cursor",
        mayBeExecuted: false)
      return true
    }
    let cursor: Bytes? = if case .bulk(let next)? = parts.last { next.hexadecimal } else { nil }
    object(type: template.kind.rawValue) {
      $0.field("page", plain: page.base64)
      $0.field("cursor", plain: cursor)
    }
    return true
  }
}
