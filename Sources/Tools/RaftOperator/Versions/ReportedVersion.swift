import RaftCore
import RaftJSON
import RaftKVClient
import RaftProcess
import RaftServer
import RaftText

/// A version of a key, as a node reports it.
struct ReportedVersion {
  let fields: JSONSlice
  let revision: UInt64

  init?(_ fields: JSONSlice?) {
    guard let fields, let revision = fields["revision"]?.integer() else { return nil }
    (self.fields, self.revision) = (fields, revision)
  }

  var time: String? { fields["time"]?.string }
  var user: String? { fields["user"]?.string }
  var command: String? { fields["command"]?.string }
  var isAbsent: Bool { fields["absent"] != nil }
  /// The type of a key that was neither a string nor a document.
  var otherType: String? { fields["kind"]?.string }

  /// The value as `get --raw` prints it.
  var bytes: Bytes? {
    fields["value"].map { $0.bytes ?? Bytes($0.text) }
      ?? fields["value_base64"]?.bytes.flatMap { Bytes(base64: $0) }
  }

  /// The value as JSON. Data that isn't text has the form of `raftnode scan`.
  var value: JSONValue? {
    guard let value = fields["value"] else {
      return fields["value_base64"]?.string.map { JSONValue(["base64": $0]) }
    }
    return Self.tree(of: Bytes(value.text)) ?? JSONValue(["base64": Bytes(value.text).base64Text])
  }

  /// The value as an object or an array, even if a Redis client has stored its text as a string.
  var document: JSONValue? {
    guard let tree = bytes.flatMap(Self.tree), tree.members != nil || tree.elements != nil else { return nil }
    return tree
  }

  /// Returns the parts of the value at a JSONPath.
  func values(at path: String) throws(UsageError) -> [JSONSlice] {
    var (work, list) = (JSONWork(), Bytes())
    do {
      let path = try JSONPath(Bytes(path.utf8), &work)
      guard let bytes, let value = fields["value"] else { return [] }
      let text = try JSONText(parsing: document == nil ? value.copiedText : bytes, &work)
      try text.write(list: try text.select(path, &work), to: &list, &work)
    } catch {
      guard case .invalid(let reason)? = error as? JSONFailure else { throw UsageError("--path: \(error)") }
      throw UsageError("--path: \(reason)")
    }
    return JSONSlice(list, at: list.indices).elements ?? []
  }

  private static func tree(of text: Bytes) -> JSONValue? {
    NodeReply.document(text).flatMap { JSONValue($0) }
  }

  /// The value in a line of a table.
  var summary: String {
    let text = value?.legibleText ?? otherType.map { "(a \(Bytes($0.utf8).legibleWord))" } ?? "(absent)"
    return text + (fields["ttl"].map { "  (ttl \(Bytes($0.text).legibleWord)s)" } ?? "")
  }

  /// The revision, the time and the user, as far as they are known.
  var origin: String {
    guard revision > 0 else { return "absent" }
    let parts = [
      "revision \(revision)", time, user.map { "by \(Bytes($0.utf8).legibleWord)" },
      isAbsent ? "absent" : nil,
    ]
    return parts.compactMap(\.self).joined(separator: ", ")
  }
}

extension ReportedVersion {
  /// Returns the versions of a key; nil if the node has none for this user, so that only the log archive can tell.
  static func all(of key: String, in namespace: String, at node: NodeConnectionOptions) throws(NodeError)
    -> [Self]?
  {
    var versions: [Self] = []
    do {
      _ = try node.visitPages(of: NodeRequest("history", [("key", key), ("namespace", namespace)])) { row in
        Self(row).map { versions.append($0) } != nil
      }
    } catch {
      guard case .refused(let failure) = error, versions.isEmpty,
        ["no_versions", "unknown_type", "forbidden", "namespace_closed", "key_too_large"].contains(
          failure.code)
      else { throw error }
      return nil
    }
    return versions
  }

  static func table(of versions: [Self]) -> String {
    let rows = versions.map { version in
      let names = [version.user, version.command].map { $0.map { Bytes($0.utf8).legibleWord } ?? "-" }
      return [version.time ?? "-", "\(version.revision)"] + names + [version.summary]
    }
    return TextTable(["TIME", "REVISION", "USER", "COMMAND", "VALUE"], rows).text
  }
}
