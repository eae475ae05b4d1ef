import RaftCore
import RaftKVClient
import RaftRDB

/// Reads the words of the commands in an append-only file, and passes over those that no node would take.
///
/// Counter-example to reading commands as replies, which may be nested: a count of 4,000 instead of 3 makes all later
/// commands the items of one list, and the file seems to end within that command.
struct AOFCommandReader {
  /// The file ends within a command.
  struct TruncatedCommand: Error {}

  /// The words of a command; none for an annotation. With an omission, the long ones are empty.
  typealias Command = (words: [Bytes], omission: String?)

  /// The longest string of Redis, the longest request to a node, and a length above that of a key.
  private static let (lengthMax, commandBytesMax, keyBytesMax) = (512 << 20, 128 << 20, 64 << 10)

  private let read: (UInt64) throws -> Bytes
  private let start: UInt64
  private var buffer = RESPReplyParser(.importing)
  /// The offset of the latest word's content.
  private(set) var wordOffset: UInt64 = 0

  init(from start: UInt64, _ read: @escaping (UInt64) throws -> Bytes) {
    (self.start, self.read) = (start, read)
  }

  var offset: UInt64 { start + buffer.takenBytes }
  /// The offset up to which the file has been read.
  var readOffset: UInt64 { offset + UInt64(buffer.count) }

  /// Returns nil at the end of the file.
  ///
  /// - Throws: ``TruncatedCommand``, `RDBError`, or the error of the file.
  mutating func next() throws -> Command? {
    guard let first = try peek() else { return nil }
    guard first != UInt8(ascii: "#") else {
      _ = try line()
      return ([], nil)
    }
    let position = offset
    func damage(_ reason: String) -> RDBError { .damaged("the command at byte \(position) \(reason)") }
    guard let count = try number(after: "*"), count > 0 else {
      throw RDBError.damaged("there is no valid command at byte \(position)")
    }
    var (command, bytes) = (Command([], nil), 0)
    for index in 1...count {
      guard let length = try number(after: "$") else {
        throw damage("announces \(count) arguments, but argument \(index) has no valid length")
      }
      if length > RDBInput.stringBytesMax {
        command.omission = RDBInput.omission(ofBytes: UInt64(length))
      } else if bytes + length > Self.commandBytesMax, command.omission == nil {
        command.omission = "it is longer than \(Self.commandBytesMax) bytes"
      }
      let isKept = command.omission == nil || length <= Self.keyBytesMax
      guard let word = try word(of: length, isKept: isKept) else {
        throw damage("has an argument that doesn't match its declared length, \(length)")
      }
      command.words.append(word)
      bytes += word.count
    }
    return command
  }

  /// Returns whether commands follow in what should be the rest of a cut word, so that its length must be wrong.
  ///
  /// A value may contain commands too. So they only count if they end exactly with the file, or if many form a row.
  mutating func findsCommands() throws -> Bool {
    var isAtLineStart = false
    while let first = try peek() {
      guard isAtLineStart, first == UInt8(ascii: "*") else {
        isAtLineStart = buffer.skipLine()
        continue
      }
      let position = offset
      do {
        for _ in 0..<32 { _ = try next() }
        return true
      } catch is TruncatedCommand, is RDBError {
        isAtLineStart = offset > position
      }
    }
    return false
  }

  private mutating func fill() throws -> Bool {
    let piece = try read(readOffset)
    buffer.append(piece)
    return !piece.isEmpty
  }

  private mutating func peek() throws -> UInt8? { try buffer.count > 0 || fill() ? buffer.first : nil }

  private mutating func line() throws -> String {
    repeat {
      do { if let line = try buffer.line() { return line } } catch {
        throw RDBError.damaged("the line at byte \(offset) is too long")
      }
    } while try fill()
    throw TruncatedCommand()
  }

  /// Reads a line with a count or a length. Returns nil for any other.
  private mutating func number(after mark: Unicode.Scalar) throws -> Int? {
    // A star starts a command, and nothing else does. Within a command, a crash may have left zeros as the last line.
    let first = try peek()
    guard (first == UInt8(ascii: "*")) == (mark == "*"), let number = Int(try line().dropFirst()) else {
      return nil
    }
    return first == UInt8(ascii: mark) && (0...Self.lengthMax).contains(number) ? number : nil
  }

  /// Returns nil unless a line break follows the word.
  private mutating func word(of length: Int, isKept: Bool) throws -> Bytes? {
    var (word, left) = (Bytes(), length)
    wordOffset = offset
    if isKept { word.reserveCapacity(length) }
    while left > 0 {
      guard try peek() != nil else { throw TruncatedCommand() }
      let piece = buffer.take(upTo: left)
      if isKept { word += piece }
      left -= piece.count
    }
    while buffer.count < 2 { guard try fill() else { throw TruncatedCommand() } }
    return buffer.take(upTo: 2).elementsEqual("\r\n".utf8) ? word : nil
  }
}
