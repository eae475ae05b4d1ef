import RaftCore
import RaftKV
import RaftServer

/// A machine in memory that starts with the short keys of the examples.
struct PrepopulatedMachine {
  static let namespace = Bytes("default".utf8)

  private(set) var machine = KeyValueMachine()
  private var context = ApplyContext.beforeRun
  /// The feature level of the next entries; 0 for those of version 0.2.
  var level: UInt8

  init(level: UInt8) {
    self.level = level
    run(CommandExamples.preparations.filter { $0.allSatisfy { $0.count < 1 << 10 } })
  }

  @discardableResult
  mutating func apply(_ command: KeyValueCommand, after milliseconds: UInt64 = 1) -> [Reply] {
    context = context.next(level: level, after: milliseconds)
    guard case .replies(let replies) = machine.apply(command, at: context) else { return [] }
    return replies
  }

  @discardableResult
  mutating func run(_ commands: [[Bytes]]) -> [Reply] {
    apply(.run(commands.map { KeyValueCall(namespace: Self.namespace, arguments: $0) }))
  }

  /// Runs commands, and returns those replies that are strings.
  mutating func strings(from commands: [[Bytes]]) -> [Bytes] {
    run(commands).compactMap { if case .bulk(let bytes) = $0 { bytes } else { nil } }
  }
}

extension ApplyContext {
  static let beforeRun = ApplyContext(revision: 0, time: 1_700_000_000_000, level: FeatureLevel.lowest)

  /// Returns the context of the next entry. Level 0 stands for an entry of version 0.2.
  func next(level: UInt8, after milliseconds: UInt64) -> ApplyContext {
    var next = ApplyContext(
      revision: revision + 1, time: time + milliseconds, level: max(level, FeatureLevel.lowest))
    next.isOfFirstFormat = level == 0
    return next
  }
}
