import RaftCore
import RaftKVClient
import RaftOperator
import RaftProcess
import RaftRDB

/// Builds a value with many commands under another name, so that clients never see a part of it.
final class StagedValueWriter {
  struct Refusal: Error { let reason: String }

  private let target: ImportTarget
  /// The draft that a lost connection has left behind.
  private var draft: Bytes?
  private var queued: [[Bytes]] = []
  private var queuedWords = 0

  init(_ target: ImportTarget) { self.target = target }

  /// Builds a value in the selected namespace, and lends its name to `body`, which may rename it.
  func withDraft<Value>(of key: DumpedKey, _ body: (Bytes) throws -> Value) throws -> Value {
    // Neither two imports nor two attempts may fill the same draft.
    let name = key.name + Bytes(":raftnode-import-\(UInt64.random(in: 0 ... .max))".utf8)
    (draft, queued, queuedWords) = (name, [], 0)
    return try TemporaryFileCleanup.postponing {
      let result = Result {
        try fill(name, with: key)
        return try body(name)
      }
      if !target.isInterrupted { try removeDraft() }
      return try result.get()
    }
  }

  func removeDraft() throws {
    if let draft { _ = try target.ask([[Bytes("DEL".utf8), draft]]) }
    draft = nil
  }

  private func fill(_ draft: Bytes, with key: DumpedKey) throws {
    let fields = key.expiringFields
    let kind = fields == nil ? RDBDump(key.dump)?.kind ?? .module : .hash
    var pendingIDs: [RDBStreamID] = []
    if kind == .stream {
      try RDBDump(key.dump)?.read { if let id = $0.neededEntry { pendingIDs.append(id) } }
    }
    var commands = RDBToCommandConverter(
      key: draft, kind, expiry: key.expiry, pendingIDs: pendingIDs.sorted(), now: Timestamp.now.sinceEpoch
    ) { try self.queue($0) }
    for field in fields ?? [] { try commands.take(field) }
    if fields == nil { try RDBDump(key.dump)?.read { try commands.take($0) } }
    try commands.finish()
    try sendQueued()
  }

  private func queue(_ command: [Bytes]) throws {
    guard !TemporaryFileCleanup.isInterrupted else { throw Refusal(reason: "the import was interrupted") }
    queued.append(command)
    queuedWords += command.count
    if queuedWords >= 2_000 { try sendQueued() }
  }

  private func sendQueued() throws {
    queuedWords = 0
    if let reason = try target.ask(exchange(&queued, with: [])).compactMap(\.failure).first {
      throw Refusal(reason: reason)
    }
  }
}
