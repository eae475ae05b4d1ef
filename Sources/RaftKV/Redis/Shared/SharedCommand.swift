import RaftCore

/// A command that may share a step with those of other clients. It takes little time, names a key, never waits, and has
/// no checks of its own before the log.
struct SharedCommand {
  /// Its position in ``infos``.
  let number: UInt16
  private let arity: Int
  let isWrite: Bool
  let isGet: Bool
  /// Whether its second word is its only key.
  let hasOneKey: Bool
  /// The lowest feature level that supports it.
  let level: UInt8

  /// The definitions of all such commands. Those that are named have no flag `fast` in Redis.
  static let infos = CommandTable.all.filter { info in
    (info.flags.contains("fast") || ["set", "setex", "psetex", "del"].contains(info.name))
      && info.keys.first > 0
      && !info.isConnection && !info.isBlocking && info.subcommands.isEmpty && info.lengthFault == nil
  }

  private static let byName = infos.enumerated().reduce(into: [UInt128: SharedCommand]()) { table, pair in
    guard let name = Bytes(pair.element.name.utf8).withUnsafeBytes(packed) else { return }
    table[name] = SharedCommand(pair.element, number: pair.offset)
  }

  private init(_ info: CommandInfo, number: Int) {
    self.number = UInt16(number)
    (arity, isWrite, isGet) = (info.arity, info.isWrite, info.name == "get")
    hasOneKey = info.keys.first == 1 && info.keys.last == 1 && info.keys.count == 0
    level = KeyValueMachine.level(of: .run([KeyValueCall(namespace: [], arguments: [Bytes(info.name.utf8)])]))
  }

  func accepts(wordCount: Int) -> Bool { arity >= 0 ? wordCount == arity : wordCount >= -arity }

  /// Returns a name in lowercase as a number, or nil if no command can have it.
  private static func packed(_ name: UnsafeRawBufferPointer) -> UInt128? {
    guard name.count <= 16, name.first != 0 else { return nil }
    return name.reduce(0) { $0 << 8 | UInt128($1 &- 0x41 < 26 ? $1 + 0x20 : $1) }
  }

  /// Finds commands by name. It remembers the last one, which is often the next one too.
  struct Finder {
    private var name: UInt128 = 0
    private var command: SharedCommand?

    mutating func find(_ word: UnsafeRawBufferPointer) -> SharedCommand? {
      guard let name = SharedCommand.packed(word) else { return nil }
      if name != self.name { (self.name, command) = (name, SharedCommand.byName[name]) }
      return command
    }
  }
}
