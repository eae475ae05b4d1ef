import RaftCore

/// A setting of the whole cluster. It changes through the log, so all replicas use the same value for the same entry.
///
/// Counter-example to an option of each node: two nodes have different limits on replies. One commits a transaction,
/// and the other undoes it.
///
/// The log and the store contain the raw value and a number, so neither may change its meaning.
package enum ClusterSetting: UInt8, CaseIterable, Sendable {
  /// The limit on the work of one command or transaction, in nominal milliseconds.
  case workLimit = 0
  /// The limit on the memory that one command, transaction or script needs while it runs.
  case workMemoryLimit = 1
  /// The limit on the reply to one command or transaction.
  case replyLimit = 2
  /// The limit on the length of a value.
  case valueLimit = 3
  /// The limit on the size of the data; 0 for none.
  case dataLimit = 4
  /// The raw value of the ``EvictionPolicy``.
  case evictionPolicy = 5
  /// One bit for each of ``noticeLetters``.
  case notices = 6
  /// The raw value of the ``AdvertisedRedisMode``. It needs feature level 7.
  case redisMode = 7
  /// The number of numbered databases. It needs feature level 10.
  case databases = 8
  /// The raw value of the ``OutageReplyStyle``. It needs feature level 11.
  case outageReplies = 9
  /// The number of versions that are kept of each key. Only a namespace can have it, from feature level 12.
  case keepVersions = 10

  /// The settings that the cluster as a whole can have.
  package static let ofCluster = allCases.filter { $0 != .keepVersions }

  /// The meaning of a setting's number.
  package enum Kind: Sendable {
    case milliseconds, bytes, count, choice, letters
  }

  /// The name for operators, which is that of Redis if it has the setting.
  package var name: String {
    switch self {
    case .workLimit: "work-limit"
    case .workMemoryLimit: "work-memory-limit"
    case .replyLimit: "reply-limit"
    case .valueLimit: "proto-max-bulk-len"
    case .dataLimit: "maxmemory"
    case .evictionPolicy: "maxmemory-policy"
    case .notices: "notify-keyspace-events"
    case .redisMode: "redis-mode"
    case .databases: "databases"
    case .outageReplies: "outage-replies"
    case .keepVersions: "keep-versions"
    }
  }

  package var kind: Kind {
    switch self {
    case .workLimit: .milliseconds
    case .workMemoryLimit, .replyLimit, .valueLimit, .dataLimit: .bytes
    case .evictionPolicy, .redisMode, .outageReplies: .choice
    case .notices: .letters
    case .databases, .keepVersions: .count
    }
  }

  /// The numbers that it may have.
  package var range: ClosedRange<Int> {
    switch self {
    case .workLimit: 1...600_000
    case .workMemoryLimit: 1 << 20...64 << 30
    case .replyLimit: 1 << 10...1 << 30
    case .valueLimit: 1 << 20...512 << 20
    case .dataLimit: 0...1 << 50
    case .evictionPolicy, .redisMode, .outageReplies: 0...choices.count - 1
    case .notices: 0...1 << Self.noticeLetters.count - 1
    case .databases: NumberedDatabases.count...NumberedDatabases.countMax
    case .keepVersions: 0...1_000
    }
  }

  /// The number until it's set. Entries of the log depend on it, so a new default needs a new feature level.
  package var standard: Int {
    switch self {
    case .workLimit: 5_000
    case .workMemoryLimit: 512 << 20
    case .replyLimit: 256 << 20
    case .valueLimit: 64 << 20
    case .databases: NumberedDatabases.count
    case .dataLimit, .evictionPolicy, .notices, .redisMode, .outageReplies, .keepVersions: 0
    }
  }

  /// Finds a setting by its name in lowercase.
  package init?(named name: String) {
    guard let found = Self.allCases.first(where: { $0.name == name }) else { return nil }
    self = found
  }
}

/// The kind of server that nodes describe to Redis clients.
package enum AdvertisedRedisMode: Int, CaseIterable, Sendable {
  /// A single server that also answers as a sentinel and as a cluster.
  case mixed = 0
  case standalone = 1
  case sentinel = 2
  case cluster = 3
}

/// The way in which nodes tell a Redis client of an outage if its retry could repeat a write.
package enum OutageReplyStyle: Int, CaseIterable, Sendable {
  /// With the errors `TRYAGAIN` and `UNKNOWN`, which libraries pass on to the application.
  case tryAgain = 0
  /// As an absent Redis does: with the error `LOADING`, or by closing the connection.
  case loading = 1
}

// MARK: - As text

extension ClusterSetting {
  /// The classes of keyspace notifications.
  private static let noticeLetters = Bytes("Ag$lshzxetdKEmn".utf8)

  /// The names of the numbers, for a setting of the kind `choice`.
  private var choices: [String] {
    switch self {
    case .redisMode: AdvertisedRedisMode.allCases.map { "\($0)" }
    case .outageReplies: OutageReplyStyle.allCases.map { "\($0)".lowercased() }
    default: EvictionPolicy.allCases.map(\.name)
    }
  }

  /// The units that Redis accepts for sizes, and those for durations.
  private var units: [(name: String, factor: Int)] {
    switch kind {
    case .milliseconds: [("", 1), ("ms", 1), ("s", 1_000), ("m", 60_000)]
    case .count, .choice, .letters: [("", 1)]
    case .bytes:
      [
        ("", 1), ("b", 1), ("k", 1_000), ("kb", 1 << 10), ("m", 1_000_000), ("mb", 1 << 20),
        ("g", 1_000_000_000), ("gb", 1 << 30),
      ]
    }
  }

  /// Parses a value as `CONFIG SET` does.
  ///
  /// - Throws: The reason why it's invalid, in the words of Redis.
  package func number(of text: Bytes) throws(CommandError) -> Int {
    switch kind {
    case .choice:
      if let number = choices.firstIndex(of: text.keyword.lowercased()) { return number }
      let names = choices.joined(separator: ", ")
      throw CommandError("argument(s) must be one of the following: \(names)")
    case .letters:
      var bits = 0
      for letter in text {
        guard let place = Self.noticeLetters.firstIndex(of: letter) else {
          throw CommandError("Invalid event class character. Use 'Ag$lshzxeKEtmdn'.")
        }
        bits |= 1 << place
      }
      return bits
    case .bytes, .milliseconds, .count: return try amount(of: text)
    }
  }

  private func amount(of text: Bytes) throws(CommandError) -> Int {
    let digits = text.prefix { NumberText.digit($0) != nil }
    let unit = text.dropFirst(digits.count).keyword.lowercased()
    guard let factor = units.first(where: { $0.name == unit })?.factor, let count = Int(digits.keyword) else {
      let expected =
        kind == .bytes
        ? "a memory value" : kind == .count ? "a whole number" : "a duration, such as 50ms or 5s"
      throw CommandError("argument must be \(expected)")
    }
    let (number, isTooMuch) = count.multipliedReportingOverflow(by: factor)
    guard !isTooMuch, range.contains(number) else {
      throw CommandError(
        "argument must be between \(self.text(of: range.lowerBound)) and \(self.text(of: range.upperBound)) inclusive"
      )
    }
    return number
  }

  /// Returns a value in a form that ``number(of:)`` accepts.
  package func text(of number: Int) -> String {
    switch kind {
    case .bytes, .count: "\(number)"
    case .milliseconds: number % 1_000 == 0 ? "\(number / 1_000)s" : "\(number)ms"
    case .choice: choices[range.contains(number) ? number : standard]
    case .letters:
      String(
        decoding: Self.noticeLetters.indices.filter { number >> $0 & 1 == 1 }.map { Self.noticeLetters[$0] },
        as: UTF8.self)
    }
  }
}
