import RaftCore
import RaftKVClient
import RaftServer
import RaftStore
import RaftText

/// The file in which `raftnode recover --before` saves what it cuts off, with a JSON object on each line.
enum TruncatedCommandsFile {
  /// Writes the file durably. If the node has ended while it decoded the command, nothing is decoded here.
  static func save(_ cut: CrashingCommandLogSplit, as path: String) throws(StoreError) {
    try PrivateFile.replace(
      path, with: cut.removed.map { line(of: $0, decodes: cut.mark.wasDecoded) + "\n" }.joined())
  }

  private static func line(of entry: Entry<Bytes>, decodes: Bool) -> String {
    var commands: [JSONValue] = []
    if decodes, case .payload(let payload) = entry.content, var batch = try? WriteBatchReader(payload) {
      while var operation = try? batch.next() {
        if operation.kind == .keyedCommand { _ = try? operation.command.readRaw(OperationKind.keyStampBytes) }
        guard operation.kind == .command || operation.kind == .keyedCommand,
          let bytes = try? operation.command.readRaw(operation.command.remaining)
        else { continue }
        commands.append(json(ofCommand: Bytes(bytes)))
      }
    }
    return JSONLine.text([
      "index": entry.id.index.rawValue, "term": entry.id.term.rawValue, "commands": commands,
      "entry": entry.encoded().base64Text,
    ])
  }

  /// Returns the words of Redis commands, and the encoding of any other command.
  private static func json(ofCommand bytes: Bytes) -> JSONValue {
    var command = try? KeyValueCommand(decoding: bytes)
    var fields: [String: any JSONConvertible] = [:]
    if case .by(let login, let inner) = command {
      (command, fields["user"]) = (inner, JSONValue(name: login.user))
    }
    func call(_ words: [Bytes], in namespace: Bytes) -> JSONValue {
      JSONValue(["namespace": JSONValue(name: namespace), "words": words.map { JSONValue(name: $0) }])
    }
    switch command {
    case .run(let calls, _):
      let single = calls.flatMap { PackedCallBatch($0).map { Array($0.calls) } ?? [$0] }
      fields["calls"] = single.filter { $0.info != nil }.map { call(Array($0.arguments), in: $0.namespace) }
    case .put(let namespace, let key, let value):
      fields["calls"] = [call([Bytes("put".utf8), key, value], in: namespace)]
    case .delete(let namespace, let key):
      fields["calls"] = [call([Bytes("delete".utf8), key], in: namespace)]
    default: fields["encoded"] = JSONValue(name: bytes)
    }
    return JSONValue(fields)
  }
}
