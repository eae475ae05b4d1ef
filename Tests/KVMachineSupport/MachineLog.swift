import RaftCore
import RaftStateMachine
import RaftStore

@testable import RaftKVMachine

/// A replica that applies each command in an entry of its own. Words of a line are separated by spaces, and `_` stands
/// for a space in a word.
struct MachineLog {
  static let namespace = Bytes("default".utf8)

  var machine = KeyValueMachine()
  var revision: UInt64 = 0
  var level = FeatureLevel.highest
  var time: UInt64 = 1_000

  /// Creates the call of a line. If it starts with `@`, its first word is the namespace.
  static func call(_ line: String) -> KeyValueCall {
    var words = line.utf8.split(separator: 0x20).map { $0.map { $0 == UInt8(ascii: "_") ? 0x20 : $0 } }
    let namespace = line.hasPrefix("@") ? Bytes(words.removeFirst().dropFirst()) : namespace
    return KeyValueCall(namespace: namespace, arguments: words)
  }

  /// Applies a command in the form in which it comes out of the log.
  @discardableResult
  mutating func apply(_ command: KeyValueCommand) -> KeyValueOutcome {
    revision += 1
    let decoded = (try? KeyValueCommand(decoding: command.encoded())) ?? .tick
    return machine.apply(decoded, at: ApplyContext(revision: revision, time: time, level: level))
  }

  @discardableResult
  mutating func run(_ lines: [String], marks: CallListFlags = []) -> [Reply] {
    if case .replies(let replies) = apply(.run(lines.map(Self.call), marks: marks)) { replies } else { [] }
  }

  @discardableResult
  mutating func run(_ line: String) -> Reply { run([line]).first ?? .null }

  mutating func set(_ setting: ClusterSetting, _ number: Int) {
    apply(.set([SettingChange(setting, to: number)]))
  }

  /// Changes settings of a namespace, given as in `maxmemory=1000 maxmemory-policy=`.
  @discardableResult
  mutating func configure(_ namespace: String, _ settings: String) -> KeyValueOutcome {
    let changes = settings.split(separator: " ").compactMap { pair -> NamespaceSettingChange? in
      let words = pair.split(separator: "=")
      return ClusterSetting(named: String(words[0])).map { setting in
        NamespaceSettingChange(
          setting, of: Bytes(namespace.utf8),
          to: words.count > 1 ? try? setting.number(of: Bytes(words[1].utf8)) : nil)
      }
    }
    return apply(.configure(changes))
  }

  func record(_ namespace: String) -> NamespaceRecord? { machine.keyspace.namespaces[Bytes(namespace.utf8)] }

  /// Evicts until no namespace that can is beyond its own limit.
  mutating func evictFromNamespaces() {
    while case .replies(let replies) = machine.read(.run([InternalOperationCall.namespaceVictims.call])),
      replies != [.null]
    {
      if case .bulk(let word) = replies[0] { apply(.run([KeyValueCall(namespace: [], arguments: [word])])) }
    }
  }

  /// Applies ticks while they have work, and returns their number.
  @discardableResult
  mutating func settle() -> Int {
    var count = 0
    while case .clock(let now, let next?) = machine.read(.clock), next <= now {
      apply(.tick)
      count += 1
    }
    return count
  }

  /// Returns a replica that has restored a snapshot of this one.
  func restored() throws -> MachineLog {
    var copy = MachineLog(revision: revision, level: level, time: time)
    try copy.machine.restore(from: snapshot)
    copy.machine.resume(after: revision)
    return copy
  }

  /// Returns the command that a node would propose to get below a size.
  func eviction(below bytes: Int) -> KeyValueCommand? {
    var answer = KeyValueAnswer.replies([InternalOperationCall.undecided])
    while case .replies([InternalOperationCall.undecided]) = answer {
      answer = machine.read(.run([InternalOperationCall.victims(bytesMax: bytes).call]))
    }
    guard case .replies(let replies) = answer, case .bulk(let word) = replies[0] else { return nil }
    return .run([KeyValueCall(namespace: [], arguments: [word])])
  }

  mutating func evict(below bytes: Int) {
    while let command = eviction(below: bytes) { apply(command) }
  }

  func recordCount(in table: StoredTable) -> Int {
    var count = 0
    machine.keyspace.backend.scan(from: table.prefix, to: table.end) { _, _ in
      count += 1
      return true
    }
    return count
  }

  var snapshot: Bytes { machine.snapshotBytes() }
  var events: [KeyEvent] { machine.keyspace.history.remembered(from: 0) }
}

extension Reply {
  /// Whether it's the error for a setting's limit.
  func isOver(_ setting: ClusterSetting) -> Bool {
    if case .error(let text) = self { isOverSetting && text.hasSuffix(" \(setting.name))") } else { false }
  }

  func isError(naming words: String...) -> Bool {
    if case .error(let text) = self { words.allSatisfy { text.firstRange(of: $0) != nil } } else { false }
  }
}

extension NodeBackend {
  /// The number of pairs, without the traces of removed keys.
  var count: Int {
    var count = 0
    scan(from: [], to: nil, upTo: 0) { key, _ in
      if StoredTable(of: key) != .removals { count += 1 }
      return true
    }
    return count
  }
}
