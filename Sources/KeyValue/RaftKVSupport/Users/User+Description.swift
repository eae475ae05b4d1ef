import RaftCore
import RaftKVMachine
import RaftText

extension User {
  private var flagWords: [String] {
    [
      isOn ? "on" : "off", hasNoPassword ? "nopass" : nil,
      flags.contains(.sanitized) ? "sanitize-payload" : nil,
      flags.contains(.unsanitized) ? "skip-sanitize-payload" : nil,
    ].compactMap { $0 }
  }

  private var keyWords: [Bytes] {
    keys.map { rule in
      let mark = rule.access == .all ? "~" : rule.access == .read ? "%R~" : "%W~"
      return Bytes(mark.utf8) + rule.pattern
    }
  }

  private var channelWords: [Bytes] { channels.map { [UInt8(ascii: "&")] + $0 } }

  /// The rule for the databases; nil if all are allowed.
  private var databaseWord: Bytes? {
    guard !flags.contains(.allDatabases) else { return nil }
    guard !databases.isEmpty else { return Bytes("resetdbs".utf8) }
    return Bytes("db=".utf8) + databases.map(NamespaceName.escaped).joined(separator: [UInt8(ascii: ",")])
  }

  private var passwordWords: [Bytes] { passwords.map(\.bytes.hexadecimal) }

  private static func joined(_ words: [Bytes]) -> Bytes { Bytes(words.joined(separator: [0x20])) }

  /// The line in `ACL LIST`. Its words are rules that recreate the user.
  package var line: Bytes {
    let flags = [Bytes("user".utf8), name] + flagWords.map { Bytes($0.utf8) }
    return Self.joined(flags + passwordWords.map { [UInt8(ascii: "#")] + $0 } + [ruleText])
  }

  /// The rules for keys, channels, databases, and commands.
  package var ruleText: Bytes {
    var words = keyWords
    if channels != Self.untouchedDefault.channels { words.append(Bytes("resetchannels".utf8)) }
    words += channelWords
    if let databaseWord { words.append(databaseWord) }
    if flags.contains(.owner) { words.append(Bytes("owner".utf8)) }
    return Self.joined(words + commands.map { Bytes($0.utf8) })
  }

  /// The reply to `ACL GETUSER`.
  package var description: Reply {
    var pairs: [Reply.Pair] = [
      .init(.bulk("flags"), .set((flagWords + (flags.contains(.owner) ? ["owner"] : [])).map { .bulk($0) })),
      .init(.bulk("passwords"), .array(passwordWords.map { .bulk($0) })),
      .init(.bulk("commands"), .bulk(commands.joined(separator: " "))),
      .init(.bulk("keys"), .bulk(Self.joined(keyWords))),
      .init(.bulk("channels"), .bulk(Self.joined(channelWords))),
    ]
    if let databaseWord { pairs.append(.init(.bulk("databases"), .bulk(databaseWord))) }
    return .map(pairs + [.init(.bulk("selectors"), .array([]))])
  }
}
