import RaftCore
import RaftRDB
import RaftStore

/// The commands in an append-only file.
struct AOFFile {
  let file: InputFile
  let start: UInt64
  /// The offset after the last whole command or transaction, once the file has been read. Redis may still append.
  private(set) var end = UInt64.max
  /// The number of bytes after that, if the file ends within a command or a transaction, as after a crash.
  private(set) var cutBytes: UInt64 = 0

  /// Returns nil if the file ends at the offset.
  init?(_ file: InputFile, from start: UInt64 = 0) throws {
    guard try !file.read(start).isEmpty else { return nil }
    (self.file, self.start) = (file, start)
  }

  /// Passes on the changes. Only the first reading includes those of an unfinished transaction.
  mutating func read(
    progress: @escaping (UInt64) throws -> Void, _ take: (SourceRedisCommand) throws -> Void
  )
    throws
  {
    var reader = AOFCommandReader(from: start) { [file] offset in
      try progress(offset)
      return try file.read(offset)
    }
    var (whole, database, isInTransaction) = (start, UInt64(0), false)
    while whole < end {
      let position = reader.offset
      guard let (words, omission) = try next(in: &reader) else {
        (end, cutBytes) = (whole, reader.readOffset - whole)
        return
      }
      let change = SourceRedisCommand(words, in: database, omission: omission)
      switch change.name {
      case "select":
        guard let number = change.number(1) else {
          throw damage("the SELECT at byte \(position) has no number")
        }
        database = number
      case "multi", "exec": isInTransaction = change.name == "multi"
      default: if change.isOfData { try take(change) }
      }
      if !isInTransaction { whole = reader.offset }
    }
  }

  /// Returns nil at the end of the file, even if that is within a command.
  private func next(in reader: inout AOFCommandReader) throws -> AOFCommandReader.Command? {
    let position = reader.offset
    do { return try reader.next() } catch RDBError.damaged(let reason) {
      throw damage(reason)
    } catch is AOFCommandReader.TruncatedCommand {
      // Counter-example to reading on: Redis has meanwhile appended the rest, and further commands.
      var rest = AOFCommandReader(from: reader.wordOffset) { [file, end = reader.readOffset] in
        Bytes(try file.read($0).prefix(Int(end - $0)))
      }
      guard reader.wordOffset > position, try rest.findsCommands() else { return nil }
      throw file.refusal(
        "it is damaged: the command at byte \(position) has a length that reaches over the later commands. "
          + "Correct the length, or if they are part of a value, cut the file at that byte")
    }
  }

  private func damage(_ reason: String) -> any Error {
    file.refusal("\(RDBError.damaged(reason)); see redis-check-aof")
  }
}
