import ArgumentParser
import RaftCore
import RaftKV
import RaftProcess
import RaftServer
import RaftSystem
import RaftText

struct GetCommand: OperatorCommand {
  static let configuration = CommandConfiguration(
    commandName: "get", abstract: "Print the value of a key, as JSON.",
    discussion: "If there is no such key, prints null and exits with status 1.")

  @OptionGroup var node: NodeOptions
  @Option(name: .shortAndLong, help: "The namespace.") var namespace = "default"
  @Argument(help: "The key.") var key: String

  func perform() throws {
    let reply = try node.ask(NodeRequest("get", [("key", key), ("namespace", namespace)]))
    guard let value = reply["data"]?["value"] else { throw NodeError.unreadable(node.ip) }
    node.show(reply, String(decoding: value.text, as: UTF8.self))
    if value.kind == .null { throw ArgumentParser.ExitCode(ExitStatus.negative.rawValue) }
  }
}

struct PutCommand: OperatorCommand {
  static let configuration = CommandConfiguration(
    commandName: "put", abstract: "Set the value of a key.",
    discussion:
      #"Valid JSON is stored as written: 1, "one", {"a":1}. Anything else is stored as a string."#)

  @OptionGroup var node: NodeOptions
  @Option(name: .shortAndLong, help: "The namespace.") var namespace = "default"
  @Argument(help: "The key.") var key: String
  @Argument(help: "The value.") var value: String

  func perform() throws {
    node.show(try node.ask(try request, isRepeatable: false), "done")
  }

  /// The request. It keeps the digits of numbers and the order of members as on the command line.
  var request: NodeRequest {
    get throws {
      var request = NodeRequest("put", [("key", key), ("namespace", namespace)])
      request.add("value", json: NodeReply.document(Bytes(value.utf8))?.text ?? value.json.text)
      return request
    }
  }
}

struct DeleteCommand: OperatorCommand {
  static let configuration = CommandConfiguration(
    commandName: "delete", abstract: "Remove a key.",
    discussion: "Exits with status 0 even if there was no such key.")

  @OptionGroup var node: NodeOptions
  @Option(name: .shortAndLong, help: "The namespace.") var namespace = "default"
  @Argument(help: "The key.") var key: String

  func perform() throws {
    let request = NodeRequest("delete", [("key", key), ("namespace", namespace)])
    node.show(try node.ask(request, isRepeatable: false), "done")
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

  @OptionGroup var node: NodeOptions
  @Option(name: .shortAndLong, help: "The namespace.") var namespace = "default"
  @Option(
    name: .shortAndLong, "The maximum number of keys to print; 0 for all.", valueName: "count",
    read: Quantity.count)
  var limit = 1_000
  @Argument(help: "The prefix. (default: all keys)") var prefix = ""

  /// The maximum number of keys per request.
  static let portion = 1_000

  func perform() throws {
    var entries: [Bytes] = []
    var count = 0
    var cursor: Bytes?
    repeat {
      let page = try ScanPage(try node.ask(request(after: cursor, count)), of: node.ip)
      count += page.entries.count
      if node.json { entries += page.entries.map(\.text) }
      for entry in page.entries where !node.json { print(entry.line) }
      // A cursor that doesn't advance would never end.
      guard page.cursor == nil || page.cursor != cursor else { throw NodeError.unreadable(node.ip) }
      cursor = page.cursor
    } while cursor != nil && (limit == 0 || count < limit)
    if node.json {
      var writer = JSONWriter()
      writer.object(type: "scan") {
        $0.name("data")
        $0.array(entries) { $0.write(raw: $1) }
        $0.field("cursor", json: cursor)
      }
      print(String(decoding: writer.bytes, as: UTF8.self))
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
