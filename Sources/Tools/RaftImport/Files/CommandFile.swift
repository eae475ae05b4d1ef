import RaftCore
import RaftKV

/// The commands in an append-only file.
struct CommandFile {
  let file: InputFile
  let start: UInt64
  /// The offset after the last whole command or transaction, once the file has been read. Redis may still append.
  private(set) var end = UInt64.max
  /// Whether the file ends within a command or a transaction, as after a crash.
  private(set) var isTruncated = false

  /// Returns nil if the file ends at the offset.
  init?(_ file: InputFile, from start: UInt64 = 0) throws {
    guard try !file.read(start).isEmpty else { return nil }
    (self.file, self.start) = (file, start)
  }

  /// Passes on the changes. Only the first reading includes those of an unfinished transaction.
  mutating func read(progress: (UInt64) throws -> Void, _ take: (SourceChange) throws -> Void) throws {
    var (buffer, offset, whole) = (ReplyParser(.importing), start, start)
    var (database, isInTransaction) = (UInt64(0), false)
    while whole < end {
      let position = start + buffer.takenBytes
      do {
        guard let words = try Self.next(in: &buffer) else {
          try progress(offset)
          let piece = try file.read(offset)
          if piece.isEmpty { (end, isTruncated) = (whole, whole < offset) }
          buffer.append(piece)
          offset += UInt64(piece.count)
          continue
        }
        let change = SourceChange(words, in: database)
        switch change.name {
        case "select":
          guard let number = change.number(1) else { throw ReplyParser.Unreadable() }
          database = number
        case "multi", "exec": isInTransaction = change.name == "multi"
        default: if change.isOfData { try take(change) }
        }
      } catch is ReplyParser.Unreadable {
        throw file.refusal(
          "it is damaged: there is no valid command at byte \(position); see redis-check-aof")
      }
      if !isInTransaction { whole = start + buffer.takenBytes }
    }
  }

  /// Returns the words of the next command, none for an annotation, and nil if more bytes are needed.
  private static func next(in buffer: inout ReplyParser) throws(ReplyParser.Unreadable) -> [Bytes]? {
    if buffer.first == UInt8(ascii: "#") { return try buffer.line().map { _ in [] } }
    guard [nil, UInt8(ascii: "*")].contains(buffer.first) else { throw ReplyParser.Unreadable() }
    guard let items = try buffer.next()?.items else { return nil }
    let words = items.compactMap(\.content)
    guard words.count == items.count, !words.isEmpty else { throw ReplyParser.Unreadable() }
    return words
  }
}
