import RaftCore

/// The clients that have sent MONITOR, and the commands that they are about to be shown.
struct MonitorClients {
  /// A command as a monitor sees it.
  struct MonitoredCommand {
    let namespace: Bytes
    /// The quoted words.
    let words: Bytes

    /// Returns the line for a monitor. The time is in microseconds since 1970.
    func line(at time: UInt64, from address: String) -> Bytes {
      let fraction = "\(1_000_000 + time % 1_000_000)".dropFirst()
      // Libraries accept only a number here. A named namespace gets one that no database has.
      let database =
        NumberedDatabases.number(of: namespace, among: NumberedDatabases.countMax) ?? NumberedDatabases.count
      let line = Bytes("+\(time / 1_000_000).\(fraction) [\(database) \(address)]".utf8)
      return line + words + [0x0D, 0x0A]
    }
  }

  /// The maximum number of monitors of a node. Each one gets a copy of all requests.
  static let countMax = 16
  /// The number of bytes of a request that are shown.
  static let shownBytesMax = 4 << 10
  /// The maximum size of the lines that a monitor may leave unread, in bytes.
  static let unreadBytesMax = 8 << 20

  private(set) var clients: [UInt64] = []
  private var entries: [MonitoredCommand] = []

  var isWatching: Bool { !clients.isEmpty }
  var hasEntries: Bool { !entries.isEmpty }

  /// Adds a monitor, or returns false if there are too many.
  mutating func add(_ client: UInt64) -> Bool {
    guard clients.count < Self.countMax else { return false }
    clients.append(client)
    return true
  }

  mutating func remove(_ client: UInt64) { clients.removeAll { $0 == client } }

  mutating func takeEntries() -> [MonitoredCommand] { exchange(&entries, with: []) }

  /// Notes a request that the node has accepted. As in Redis, commands for administrators aren't shown.
  mutating func note(_ request: Words, _ info: CommandInfo, in namespace: Bytes) {
    guard !info.part(for: request).flags.contains("admin") else { return }
    // Even a misspelled form of these may contain a password.
    let isSecret = ["auth", "hello", "acl", "config"].contains(info.name)
    var (words, left) = (Bytes(), Self.shownBytesMax)
    for index in request.indices {
      guard left > 0 else {
        words += " \"... (\(request.count - index) more arguments)\"".utf8
        break
      }
      let word = isSecret && index > 0 ? Bytes("(redacted)".utf8)[...] : request.slice(index)
      let rest = word.count > left ? Bytes("... (\(word.count - left) more bytes)".utf8) : []
      words.append(0x20)
      words += Self.quoted(word.prefix(left) + rest)
      left -= word.count + 3
    }
    entries.append(MonitoredCommand(namespace: namespace, words: words))
  }

  private static let escapes: [UInt8: Unicode.Scalar] = [
    0x5C: "\\", 0x22: "\"", 0x0A: "n", 0x0D: "r", 0x09: "t", 0x07: "a", 0x08: "b",
  ]
  private static let digits = Bytes("0123456789abcdef".utf8)

  /// Returns a word in quotes, in printable ASCII.
  private static func quoted(_ word: ArraySlice<UInt8>) -> Bytes {
    var text: Bytes = [0x22]
    for byte in word {
      if (0x20...0x7E).contains(byte), byte != 0x22, byte != 0x5C {
        text.append(byte)
      } else if let letter = escapes[byte] {
        text += [0x5C, UInt8(ascii: letter)]
      } else {
        text += [0x5C, UInt8(ascii: "x"), digits[Int(byte >> 4)], digits[Int(byte & 15)]]
      }
    }
    return text + [0x22]
  }
}
