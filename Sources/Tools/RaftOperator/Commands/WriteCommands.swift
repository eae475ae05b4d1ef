import ArgumentParser
import RaftCore
import RaftKVClient
import RaftProcess
import RaftServer
import RaftSystem
import RaftText

/// The conditions of `put` and `delete`.
struct WriteConditions: ParsableArguments {
  @Option(help: ArgumentHelp("Only if the key has this value, as get prints it.", valueName: "value"))
  var ifValue: String?
  @Option(
    help: ArgumentHelp("Only if the key has this version; see get --show-version.", valueName: "version"),
    transform: ArgumentParsing.version)
  var ifVersion: UInt64?

  var isEmpty: Bool { ifValue == nil && ifVersion == nil }

  /// Sends a write with the conditions, and prints the answer.
  func send(_ request: NodeRequest, to node: NodeConnectionOptions) throws {
    var request = request
    if let ifValue { request.add("if_value", json: PutCommand.json(of: ifValue)) }
    if let ifVersion { request.add("if_version", ifVersion) }
    do { node.show(try node.write(request), "done") } catch {
      if case .refused(let failure) = error, failure.code == "condition_failed" { try Self.fail() }
      throw error
    }
  }

  static func fail() throws -> Never {
    StandardError.write("raftnode: the condition does not hold; nothing was changed")
    throw ExitCode(ExitStatus.negative.rawValue)
  }
}

struct PutCommand: OperatorCommand {
  static let configuration = CommandConfiguration(
    commandName: "put", abstract: "Set the value of a key.",
    discussion: """
      Without --document or --string, a string stays a string, and any other value needs valid JSON. For a new key or part, \
      valid JSON is stored as written: 1, "one", {"a":1}. Other text and files then become strings. Exits with status 1 if a \
      condition does not hold.
      """)

  /// The size of the longest file to read. Nodes may have a lower limit.
  private static let fileBytesMax = 512 << 20

  @OptionGroup var node: NodeConnectionOptions
  @Option(name: .shortAndLong, help: "The namespace.") var namespace = "default"
  @Option(
    help: ArgumentHelp("The time after which the key expires. (default: never)", valueName: "time"),
    transform: { try QuantityParser.milliseconds($0) })
  var ttl: Int?
  @Flag(help: "Only if the key does not exist.") var ifAbsent = false
  @OptionGroup var conditions: WriteConditions
  @Option(
    help: "Instead of a value: a file with the value; - for standard input.",
    completion: .file(), transform: ArgumentParsing.path)
  var file: String?
  @Flag(help: "Store the value or the file as JSON, and refuse it if it is invalid.") var document = false
  @Flag(help: "Store the value or the file as a string, byte for byte.") var string = false
  @Option(help: "Set only this part of the key's JSON value, such as pool.size or '$.hosts[0]'.") var path:
    String?
  @Argument(help: "The key.") var key: String
  @Argument(help: "The value.") var value: String?

  func validate() throws {
    guard (value == nil) != (file == nil) else {
      throw UsageError("give either a <value> or --file; before a value that begins with -, write --")
    }
    guard !document || !string else { throw UsageError("--document and --string are two types; use one") }
    guard (1...36_500 * QuantityParser.day).contains(ttl ?? 1) else {
      throw UsageError("--ttl must be 1ms to 100 years")
    }
    guard path == nil || ttl == nil else {
      throw UsageError("--path excludes --ttl; the key keeps its expiry")
    }
    guard !ifAbsent || conditions.isEmpty else {
      throw UsageError("--if-absent excludes the other conditions")
    }
  }

  func perform() throws {
    if value == "-" {
      StandardError.write(#"raftnode: the value is "-" itself; to store standard input, use --file -"#)
    }
    let bytes = try file.map(Self.contents) ?? Bytes((value ?? "").utf8)
    let named: ValueType? = document ? .document : string ? .string : nil
    let type = try named ?? ValueType(of: bytes, isFile: file != nil) { try kinds(replacedBy: bytes) }
    if type == .document {
      return try conditions.send(request(try ValueType.json(ofDocument: bytes)), to: node)
    }
    guard let json = String(validating: bytes, as: UTF8.self)?.json.text,
      json.count <= JSONProtocolOptions().valueBytesMax
    else { return try putBinary(bytes) }
    try conditions.send(request(json), to: node)
  }

  /// Reads the kinds of the values that the write replaces. One that JSON can't hold counts as absent. So does one
  /// that the user can't read, if the text can only be a string.
  private func kinds(replacedBy text: Bytes) throws -> [JSONDocument.Kind] {
    guard !ifAbsent else { return [] }
    do throws(NodeError) {
      if let path { return try node.values(at: path, of: key, in: namespace).values.map(\.kind) }
      let reply = try node.ask(NodeRequest("get", [("key", key), ("namespace", namespace)]))
      return [reply["data"]?["value"]?.kind ?? .null]
    } catch {
      guard case .refused(var failure) = error,
        ["not_text", "not_a_document", "forbidden"].contains(failure.code)
      else { throw error }
      guard failure.code == "forbidden", ValueType.mayBeJSON(text) else { return [] }
      failure.message += "; to write without reading the present type, add --document or --string"
      throw NodeError.refused(failure)
    }
  }

  /// Returns the JSON text for a typed value. It keeps the digits of numbers and the order of members.
  static func json(of value: String) -> Bytes {
    NodeReply.document(Bytes(value.utf8))?.text ?? value.json.text
  }

  func request(_ json: Bytes) -> NodeRequest {
    var request = NodeRequest(
      path == nil ? "put" : "put_path", [("key", key), ("namespace", namespace), ("path", path)])
    request.add("value", json: json)
    if let ttl { request.add("ttl", json: Bytes("\(ttl)e-3".utf8)) }
    if ifAbsent { request.add("if_absent", true) }
    return request
  }

  private static func contents(of file: String) throws -> Bytes {
    let bytes: Bytes? =
      try file == "-"
      ? StandardInput.contents(upTo: fileBytesMax + 1)
      : FileSystemCalls.contents(of: file, upTo: fileBytesMax + 1)
    guard let bytes else { throw UsageError("--file \(file) cannot be read: \(systemReason())") }
    guard bytes.count <= fileBytesMax else {
      throw UsageError("--file \(file) has more than \(QuantityParser.text(bytes: fileBytesMax))")
    }
    return bytes
  }

  private func putBinary(_ bytes: Bytes) throws {
    guard conditions.isEmpty, path == nil else {
      throw UsageError(
        "--if-value, --if-version and --path need a value that JSON can hold; this one is binary or too long")
    }
    var options = ifAbsent ? ["NX"] : []
    if let ttl { options += ["PX", "\(ttl)"] }
    let arguments = [Bytes(key.utf8), bytes] + options.map { Bytes($0.utf8) }
    if case .null = try ClientConnectionSettings(node, namespace: namespace).command("SET", arguments) {
      try WriteConditions.fail()
    }
    print(node.json ? #"{"type":"put","data":true}"# : "done")
  }
}

struct DeleteCommand: OperatorCommand {
  static let configuration = CommandConfiguration(
    commandName: "delete", abstract: "Remove a key, or all keys with a prefix.",
    discussion: "Exits with status 0 even if there was no such key, and with 1 if a condition does not hold.")

  @OptionGroup var node: NodeConnectionOptions
  @Option(name: .shortAndLong, help: "The namespace.") var namespace = "default"
  @Flag(help: "Remove all keys that begin with the key, in batches. Locks stay.") var prefix = false
  @Flag(help: "Allow an empty prefix, which removes all keys of the namespace.") var all = false
  @OptionGroup var conditions: WriteConditions
  @Argument(help: "The key.") var key: String

  func validate() throws {
    guard !prefix || conditions.isEmpty else {
      throw UsageError("a condition is for one key, and excludes --prefix")
    }
    guard prefix || !all else { throw UsageError("--all needs --prefix") }
    guard !prefix || !key.isEmpty || all else {
      throw UsageError("the prefix is empty; to remove all keys of the namespace, add --all")
    }
  }

  func perform() throws {
    guard prefix else {
      return try conditions.send(NodeRequest("delete", [("key", key), ("namespace", namespace)]), to: node)
    }
    var count = 0
    var words: String { "deleted \(count) \(count == 1 ? "key" : "keys")" }
    var cursor: String?
    do {
      repeat {
        var request = NodeRequest("scan", [("prefix", key), ("namespace", namespace), ("cursor", cursor)])
        request.add("limit", UInt64(ScanCommand.portion))
        request.add("values", false)
        let page = try node.ask(request)
        let former = exchange(&cursor, with: page["cursor"]?.string)
        guard let items = page["data"]?.elements, cursor == nil || cursor != former else {
          throw NodeError.unreadable(node.ip)
        }
        count += try delete(items)
      } while cursor != nil
    } catch {
      if count > 0 { StandardError.write("raftnode: \(words) before this error:") }
      throw error
    }
    print(node.json ? #"{"type":"delete","data":true,"count":\#(count)}"# : words)
  }

  /// Deletes the keys of a page, and returns their number.
  private func delete(_ items: [JSONSlice]) throws -> Int {
    let texts = items.compactMap { $0["key"]?.string }.filter { !LockKeys.contain($0) }
    let others = items.compactMap { $0["key_base64"]?.bytes }.compactMap { Bytes(base64: $0) }
    if !texts.isEmpty {
      var request = NodeRequest("batch", [("namespace", namespace)])
      request.add("ops", texts.map { JSONValue(["type": "delete", "key": $0]) })
      _ = try node.ask(request)
    }
    if !others.isEmpty { _ = try ClientConnectionSettings(node, namespace: namespace).command("DEL", others) }
    return texts.count + others.count
  }
}
