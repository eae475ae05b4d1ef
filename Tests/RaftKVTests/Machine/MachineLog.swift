import RaftCore
import RaftServer

@testable import RaftKVMachine

/// A replica that applies each command in an entry of its own. Words of a line are separated by spaces, and `_` stands
/// for a space in a word.
struct MachineLog {
  static let namespace = Bytes("default".utf8)

  var machine = KeyValueMachine()
  var revision: UInt64 = 0
  var level = FeatureLevel.highest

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
    return machine.apply(decoded, at: ApplyContext(revision: revision, time: 1_000, level: level))
  }

  @discardableResult
  mutating func run(_ lines: [String], marks: RunMarks = []) -> [Reply] {
    if case .replies(let replies) = apply(.run(lines.map(Self.call), marks: marks)) { replies } else { [] }
  }

  @discardableResult
  mutating func run(_ line: String) -> Reply { run([line]).first ?? .null }

  mutating func set(_ setting: ClusterSetting, _ number: Int) {
    apply(.set([SettingChange(setting, to: number)]))
  }

  var snapshot: Bytes { machine.snapshotBytes() }
  var events: [KeyEvent] { machine.keyspace.history.remembered(from: 0) }
}

extension Reply {
  /// Whether it's the error for any limit.
  var isOverBudget: Bool { isOverBudget(proposedAt: FeatureLevel.highest) }

  /// Whether it's the error for a setting's limit.
  func isOver(_ setting: ClusterSetting) -> Bool {
    if case .error(let text) = self { isOverSetting && text.hasSuffix(" \(setting.name))") } else { false }
  }
}
