import RaftCore
import RaftStateMachine
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

/// A request for ChargeTests.
struct LargeRequest: Sendable {
  enum Content: Sendable {
    case command(KeyValueCommand)
    case query(KeyValueQuery)
  }

  /// What clients can ask of the data. The switches below have no default, so a new request needs a case here, and then an input.
  enum Kind: CaseIterable {
    case calls, put, delete, changePut, changeDelete, changeAdd, changeEdit
    case list, read, compare, revert, erase
    case get, lookup, page, changes
  }

  let name: String
  let content: Content
  /// The items of an answer that has a fixed limit, or that only a query builds. The meter doesn't count those.
  var unchargedItems = 0

  /// The number of its arguments, or of its changes. A request has at most a million.
  var wordCount: Int {
    switch content {
    case .command(.run(let calls, _)): calls[0].arguments.count
    case .command(.change(let changes)): changes.count
    default: 0
    }
  }

  var mayWrite: Bool {
    guard case .command(.run(let calls, _)) = content else { return true }
    return calls[0].info?.isWrite ?? true
  }

  /// Whether versions can make a difference. The members of collections have none.
  var meetsVersions: Bool {
    guard case .command(.run(let calls, _)) = content, let info = calls[0].info else { return true }
    return info.isWrite
      && !info.categories.contains { ["hash", "set", "sortedset", "list", "stream", "geo"].contains($0) }
  }

  var kind: Kind? {
    switch content {
    case .command(let command):
      switch command {
      case .put: .put
      case .delete: .delete
      case .change(let changes):
        switch changes[0].action {
        case .put: .changePut
        case .delete: .changeDelete
        case .add: .changeAdd
        case .edit: .changeEdit
        }
      case .run(let calls, _):
        switch VersionOperation(calls)?.action {
        case nil: .calls
        case .list?: .list
        case .read?: .read
        case .compare?: .compare
        case .revert?: .revert
        case .erase?: .erase
        }
      case .tick, .users, .by, .backup: nil
      }
    case .query(let query):
      switch query {
      case .get: .get
      case .lookup: .lookup
      case .page: .page
      case .changes: .changes
      // The node asks these for itself, or they return no values. Calls run as in the log.
      case .run, .namespaces, .versions, .clock, .namespacePage, .changed, .messages, .position, .figures,
        .users,
        .backups, .by:
        nil
      }
    }
  }
}

/// The data and the requests of ChargeTests.
enum LargeRequests {
  static let count = 1_500
  /// What a member with 1 GiB can afford.
  static let commandBytesMax = 512 << 20
  private static let text = String(repeating: "x", count: 200_000)

  private static func each(_ separator: String, upTo last: Int = count, _ word: (Int) -> String) -> String {
    (1...last).map(word).joined(separator: separator)
  }

  /// Returns a JSON array. Its length is just beyond a power of two, where a list that doubles has the most spare room.
  private static func array(of value: String) -> String { "[" + each(",", upTo: 4_500) { _ in value } + "]" }

  private static let numbers = array(of: "1")
  private static let object = "{" + each(",", upTo: 3_100) { "\"\($0)\":1" } + "}"

  private static func call(_ line: String) -> KeyValueCall {
    KeyValueCall(
      namespace: MachineLog.namespace, arguments: line.utf8.split(separator: 0x20).map { Bytes($0) })
  }

  /// A replica with the data that ``GrowthRequests/large`` describes.
  static func data() -> MachineLog {
    var lines = GrowthRequests.data(size: count)
    lines += [
      "SET text \(text)", "SET note \(text) EX 900", "SET line \(text.prefix(200))", "PFADD counter a",
    ]
    let documents = [
      ("numbers", numbers), ("object", object), ("flags", array(of: "true")),
      ("strings", array(of: "\"\"")), ("arrays", array(of: "[1]")),
      (
        "nested",
        String(repeating: "[", count: 20) + "\"\(text.prefix(50_000))\"" + String(repeating: "]", count: 20)
      ),
      ("rules", #"[{"text":"a","pattern":"(?i)["# + each("") { _ in #"\\W"# } + #"]"}]"#),
    ]
    lines += documents.map { "JSON.SET \($0) $ \($1)" }
    var log = MachineLog()
    log.apply(.run([InternalOperationCall.limitMemory(commandBytesMax).call]))
    for line in lines {
      if case .replies(let replies) = log.apply(.run([call(line)])), case .error(let text)? = replies.first {
        Issue.record("\(line.prefix(40)): \(text)")
      }
    }
    // Each request runs on a copy, and would otherwise copy the history too.
    log.machine.resume(after: log.revision)
    return log
  }

  /// Returns the requests of the Redis protocol.
  static func calls(on log: MachineLog) -> [LargeRequest] {
    let words = [
      "$text": text, "$numbers": numbers, "$object": object, "$repeats": object.dropLast() + #","1":2}"#,
      "$all": each(" ") { "\($0)" }, "$pairs": each(" ") { "\($0) \($0)" },
      "$keys": each(" ") { "key:\($0)" },
      "$new": each(" ") { "n\($0)" }, "$places": each(" ") { "\($0 % 90) \($0 % 80) \($0)" },
    ].mapValues { $0.utf8.split(separator: 0x20).map { Bytes($0) } }
    func expanded(_ word: String) -> [Bytes] {
      if word.hasPrefix("$dump:"),
        case .replies(let replies) = log.machine.read(.run([call("DUMP \(word.dropFirst(6))")])),
        case .bulk(let dump) = replies[0]
      {
        return [dump]
      }
      if word == "--$text" { return [Bytes(("--" + text).utf8)] }
      return words[word] ?? [
        Bytes(word.replacing("$end", with: "\(count)").replacing("$mid", with: "\(count / 2)").utf8)
      ]
    }
    return GrowthRequests.lines(of: GrowthRequests.large).map { line in
      let arguments = line.split(separator: " ").flatMap { expanded(String($0)) }
      return LargeRequest(
        name: line,
        content: .command(.run([KeyValueCall(namespace: MachineLog.namespace, arguments: arguments)])))
    }
  }

  /// Returns the requests of JSON, HTTP and Swift clients.
  ///
  /// - Parameter revision: One at which the keys had other values, if the namespace keeps versions.
  static func others(revision: UInt64) -> [LargeRequest] {
    let (namespace, quoted) = (MachineLog.namespace, Bytes("\"\(text)\"".utf8))
    func bytes(_ text: String) -> Bytes { Bytes(text.utf8) }
    func change(_ keys: [String], _ action: KeyChange.Action, if value: Bytes? = nil) -> LargeRequest.Content
    {
      var condition = KeyCondition()
      condition.value = value
      return .command(
        .change(
          keys.map { KeyChange(namespace: namespace, key: bytes($0), action: action, condition: condition) }))
    }
    func versions(_ action: VersionOperation.Action, _ key: String, isPrefix: Bool = false)
      -> LargeRequest.Content
    {
      var operation = VersionOperation(action, of: bytes(key), in: namespace)
      (operation.from, operation.isPrefix) = (.revision(revision), isPrefix)
      return .command(.run([operation.call]))
    }
    let keys = (1...count).map { "key:\($0)" }
    let page = PageQuery(namespace: namespace, from: [], to: nil, limit: 2 * count, bytesMax: 4 << 20)
    let watch = ChangeQuery(
      filter: KeyFilter(namespace: namespace, key: [], isPrefix: true),
      position: HistoryPosition(index: revision + 3), bytesMax: 4 << 20)
    let requests: [(String, LargeRequest.Content)] = [
      (
        "a transaction of reads",
        .command(.run(Array(repeating: call("LRANGE list 0 -1"), count: 16), marks: .transaction))
      ),
      ("put a string", .command(.put(namespace: namespace, key: bytes("text"), value: quoted))),
      ("put a document", .command(.put(namespace: namespace, key: bytes("new"), value: bytes(object)))),
      ("delete a string", .command(.delete(namespace: namespace, key: bytes("text")))),
      ("put many keys", change(keys, .put(bytes("2"), milliseconds: 5_000))),
      ("renew a string", change(["note"], .put(quoted, milliseconds: 5_000), if: quoted)),
      ("delete many keys", change(keys, .delete)), ("add to many keys", change(keys, .add(1))),
      ("put at a path", change(["numbers"], .edit(path: bytes("$[*]"), bytes("2"), merges: false))),
      ("merge at a path", change(["numbers"], .edit(path: bytes("$[*]"), bytes("2"), merges: true))),
      ("merge a document", change(["object"], .edit(path: bytes("$"), bytes(object), merges: true))),
      ("history", versions(.list, "text")), ("get_at", versions(.read, "text")),
      ("diff a string", versions(.compare, "text")),
      ("diff a prefix", versions(.compare, "key:", isPrefix: true)),
      ("revert a string", versions(.revert, "text")),
      ("revert a prefix", versions(.revert, "key:", isPrefix: true)),
      ("erase_versions", versions(.erase, "text")),
      ("get a string", .query(.get(namespace: namespace, key: bytes("text")))),
      ("get a hash", .query(.get(namespace: namespace, key: bytes("hash")))),
      ("look up a string", .query(.lookup(namespace: namespace, key: bytes("text")))),
      ("scan", .query(.page(page))), ("watch", .query(.changes(watch))),
    ]
    let items = ["diff a prefix": 2 * 1_000, "scan": count, "get a hash": count]
    return requests.map { LargeRequest(name: $0, content: $1, unchargedItems: items[$0] ?? 0) }
  }

  /// Turns versions on, and gives the strings a second one. Returns a revision between the two.
  static func keepVersions(_ settings: String, in log: inout MachineLog) -> UInt64 {
    log.configure("default", settings)
    log.settle()
    let revision = log.revision
    overwrite(in: &log)
    log.machine.resume(after: log.revision)
    return revision
  }

  /// Changes the strings, in two revisions.
  static func overwrite(in log: inout MachineLog) {
    for line in ["SET text y\(text.dropFirst())", "MSET " + each(" ") { "key:\($0) 2" }] {
      log.apply(.run([call(line)]))
    }
  }
}
