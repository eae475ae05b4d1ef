import ArgumentParser
import RaftCore
import RaftKVClient
import RaftProcess
import RaftServer
import RaftSystem
import RaftText

struct GetCommand: OperatorCommand {
  static let configuration = CommandConfiguration(
    commandName: "get", abstract: "Print the value of a key, as JSON.",
    discussion: "If there is no such key, prints null and exits with status 1.")

  @OptionGroup var node: NodeConnectionOptions
  @Option(name: .shortAndLong, help: "The namespace.") var namespace = "default"
  @Flag(help: "Print a string byte for byte, without quotes, and nothing if there is no such key.") var raw =
    false
  @Flag(help: "Print the version and a tab before the value. An absent key has version 0.") var showVersion =
    false
  @Option(help: "Print only these parts of the value, one on each line, such as pool.size or '$.hosts[*]'.")
  var path: String?
  @Option(
    help: MomentArgument.help("Print a former value, from the key's versions"), transform: MomentArgument.init
  )
  var at: MomentArgument?
  @Argument(help: "The key.") var key: String

  func validate() throws {
    guard !raw || !node.json else { throw UsageError("--raw and --json are two forms of output; use one") }
    guard at == nil || path == nil || !node.json else {
      throw UsageError("with --at, --json prints the whole version; leave out --path or --json")
    }
  }

  func perform() throws {
    if let at { return try printFormerValue(at: at) }
    if let path { return try printValues(at: path) }
    var request = NodeRequest("get", [("key", key), ("namespace", namespace)])
    if showVersion { request.add("version", true) }
    let reply: NodeReply
    do { reply = try node.ask(request) } catch {
      guard raw, !showVersion, case .refused(let failure) = error, failure.code == "not_text" else {
        throw error
      }
      guard
        case .bulk(let bytes) = try ClientConnectionSettings(node, namespace: namespace).command(
          "GET", [Bytes(key.utf8)])
      else {
        throw ExitCode(ExitStatus.negative.rawValue)
      }
      return try printBare(bytes)
    }
    guard let value = reply["data"]?["value"] else { throw NodeError.unreadable(node.ip) }
    let version = reply["data"]?["version"]?.digits.map { "\($0)\t" } ?? ""
    if raw {
      try printBare(Bytes(version.utf8) + (value.bytes ?? Bytes(value.unlessNull?.text ?? [])))
    } else {
      node.show(reply, version + String(decoding: value.text, as: UTF8.self))
    }
    if value.kind == .null { throw ExitCode(ExitStatus.negative.rawValue) }
  }

  private func printValues(at path: String) throws {
    let (reply, values) = try node.values(at: path, of: key, in: namespace)
    if values.isEmpty { explainNoParts(of: try node.values(at: "$", of: key, in: namespace).values.first) }
    let version = showVersion ? Bytes("\(reply["data"]?["version"]?.digits ?? "0")\t".utf8) : []
    try printSelection(values, after: version, of: reply)
  }

  /// A string with JSON text looks like a document, so its paths would seem to be wrong.
  private func explainNoParts(of whole: JSONSlice?) {
    guard whole?.kind == .string else { return }
    StandardError.write(
      "raftnode: the value is a string, which has no parts; to store a document, use raftnode put --document")
  }

  private func printSelection(_ values: [JSONSlice], after version: Bytes, of reply: NodeReply) throws {
    let lines = values.map { version + ((raw ? $0.bytes : nil) ?? $0.copiedText) }
    let text = Bytes(lines.joined(separator: [UInt8(ascii: "\n")]))
    if raw {
      try printBare(text)
    } else if node.json || !values.isEmpty {
      node.show(reply, String(decoding: text, as: UTF8.self))
    }
    if values.isEmpty { throw ExitCode(ExitStatus.negative.rawValue) }
  }

  private func printFormerValue(at moment: MomentArgument) throws {
    var request = NodeRequest("get_at", [("key", key), ("namespace", namespace)])
    request.add("at", try moment.json(of: "--at", at: node))
    let reply = try node.ask(request)
    guard let version = ReportedVersion(reply["data"]) else { throw NodeError.unreadable(node.ip) }
    let start = showVersion ? "\(version.isAbsent ? 0 : version.revision)\t" : ""
    if let path {
      let values = try version.values(at: path)
      if values.isEmpty, version.document == nil { explainNoParts(of: version.fields["value"]) }
      return try printSelection(values, after: Bytes(start.utf8), of: reply)
    }
    let isNull = version.isAbsent || version.fields["value"]?.kind == .null
    if raw {
      try printBare(Bytes(start.utf8) + (isNull ? [] : version.bytes ?? []))
    } else {
      let text = version.fields["value"].map { Bytes($0.text) } ?? (version.value ?? .null).text
      node.show(reply, start + String(decoding: text, as: UTF8.self))
    }
    if isNull { throw ExitCode(ExitStatus.negative.rawValue) }
  }

  /// Adds a newline only on a terminal, so that a stored file comes back unchanged.
  private func printBare(_ bytes: Bytes) throws {
    let newline = UInt8(ascii: "\n")
    try StandardOutput.write(
      isatty(STDOUT_FILENO) == 1 && (bytes.last ?? newline) != newline ? bytes + [newline] : bytes)
  }
}

extension NodeConnectionOptions {
  /// Reads the parts of a key's value.
  func values(at path: String, of key: String, in namespace: String) throws(NodeError) -> (
    reply: NodeReply, values: [JSONSlice]
  ) {
    let reply = try ask(NodeRequest("get_path", [("key", key), ("namespace", namespace), ("path", path)]))
    guard let values = reply["data"]?["values"]?.elements else { throw .unreadable(ip) }
    return (reply, values)
  }
}

struct ScanCommand: OperatorCommand {
  static let configuration = CommandConfiguration(
    commandName: "scan", abstract: "Print the keys that begin with a prefix, and their values.",
    discussion: """
      Prints a line for each key, in the order of keys: the key, a tab, and the value as JSON. A key with control characters is \
      printed as a JSON string, and data that is not text as {"base64":"..."}. Keys are read in batches, so the output may or \
      may not include changes made in the meantime.
      """)

  @OptionGroup var node: NodeConnectionOptions
  @Option(name: .shortAndLong, help: "The namespace.") var namespace = "default"
  @Option(
    name: .shortAndLong, "The maximum number of keys to print; 0 for all.", valueName: "count",
    read: QuantityParser.count)
  var limit = 0
  @Argument(help: "The prefix. (default: all keys)") var prefix = ""

  /// The maximum number of keys per request.
  static let portion = 1_000

  func perform() throws {
    var count = 0
    var cursor: Bytes?
    repeat {
      let page = try ScanPage(try node.ask(request(after: cursor, count)), of: node.ip)
      // All keys together may not fit into memory, so even the JSON object leaves in pieces.
      if node.json, cursor == nil { print(#"{"type":"scan","data":["#, terminator: "") }
      for entry in page.entries {
        if node.json {
          print(
            count == 0 ? "" : ",", String(decoding: entry.text, as: UTF8.self), separator: "", terminator: "")
        } else {
          print(entry.line)
        }
        count += 1
      }
      // A cursor that doesn't advance would never end.
      guard page.cursor == nil || page.cursor != cursor else { throw NodeError.unreadable(node.ip) }
      cursor = page.cursor
    } while cursor != nil && (limit == 0 || count < limit)
    if node.json {
      let rest = cursor.map { String(decoding: $0, as: UTF8.self) } ?? "null"
      print(#"],"cursor":\#(rest)}"#)
    } else if cursor != nil {
      StandardError.write("raftnode: there are more keys; --limit 0 prints all")
    }
  }

  private func request(after cursor: Bytes?, _ count: Int) -> NodeRequest {
    var request = NodeRequest("scan", [("prefix", prefix), ("namespace", namespace)])
    request.add("limit", UInt64(limit == 0 ? Self.portion : min(Self.portion, limit - count)))
    if let cursor { request.add("cursor", json: cursor) }
    return request
  }
}

/// A batch of keys from a scan.
struct ScanPage {
  struct Entry {
    /// The JSON object with the key and the value.
    let text: Bytes
    /// The key as it is printed.
    let key: String
    /// The value, as JSON text.
    let value: Bytes

    /// Reads an object; nil if the value isn't one. Redis clients may write data that isn't text, which
    /// arrives in base 64.
    init?(_ object: JSONSlice) {
      func wrapped(_ field: StaticString, as name: String) -> JSONValue? {
        object[field]?.string.map { JSONValue([name: $0]) }
      }
      guard
        let key = object["key"]?.string.map(ScanPage.shown)
          ?? wrapped("key_base64", as: "base64")?.legibleText,
        let value = object["value"].map({ Bytes($0.text) })
          ?? (wrapped("value_base64", as: "base64") ?? wrapped("kind", as: "kind"))?.text
      else { return nil }
      (text, self.key, self.value) = (Bytes(object.text), key, value)
    }

    /// The key, a tab, and the value.
    var line: String { "\(key)\t\(String(decoding: value, as: UTF8.self))" }
  }

  let entries: [Entry]
  /// The cursor for the next batch, as JSON text; nil if there are no more keys.
  let cursor: Bytes?

  init(_ reply: NodeReply, of address: String) throws(NodeError) {
    guard let elements = reply["data"]?.elements else { throw .unreadable(address) }
    entries = elements.compactMap(Entry.init)
    cursor = reply["cursor"]?.unlessNull.map { Bytes($0.text) }
    guard entries.count == elements.count else { throw .unreadable(address) }
  }

  /// Returns a key as it is, or as JSON if it could control a terminal or be mistaken for something else.
  static func shown(_ key: String) -> String {
    let isPlain =
      !key.isEmpty && !key.hasPrefix("\"") && !key.hasPrefix("{")
      && !key.unicodeScalars.contains(where: \.controlsDisplay)
    return isPlain ? key : key.json.legibleText
  }
}
