import RaftCore
import RaftKVMachine
import RaftServer

/// Applies each command of the log to a machine of its own, and checks what nodes do by themselves against the state at
/// that moment. A client can't: it doesn't see whether an eviction came before or after a change of the policy.
///
/// `@unchecked Sendable` because a simulation runs on one thread.
final class NodeActionChecker: @unchecked Sendable {
  private static let namespace = Bytes("default".utf8)
  private let timeline: SimulationTimeline
  private var machine = KeyValueMachine()
  private var outcomes: [UInt64: KeyValueOutcome] = [:]
  private var last: (revision: UInt64, time: UInt64) = (0, 0)
  /// The revision of the last eviction that removed a key.
  private var lastEviction: UInt64 = 0

  init(on timeline: SimulationTimeline) { self.timeline = timeline }

  /// Takes a command that any node has applied.
  func check(_ applied: AppliedCommand<KeyValueCommand, KeyValueOutcome>) {
    if applied.revision > last.revision {
      outcomes[applied.revision] = apply(applied.command, at: applied.context)
      last = (applied.revision, max(last.time, applied.context.time))
    }
    if outcomes[applied.revision] != applied.outcome {
      timeline.fail("nodes differ in the outcome of a command: revision \(applied.revision)")
    }
  }

  private func apply(_ command: KeyValueCommand, at context: ApplyContext) -> KeyValueOutcome {
    let choice = Self.choice(of: command)
    guard choice != nil || command == .tick else { return machine.apply(command, at: context) }
    let (before, settings) = (machine, machine.settings)
    let outcome = machine.apply(command, at: context)
    let earlierEviction = lastEviction
    for (old, new) in zip(Self.versions(in: before), Self.versions(in: machine)) where old != new {
      let lifetime = Self.lifetime(of: old.key, in: before)
      if let lifetime, last.time + lifetime <= context.time { continue }
      let place = "\(String(decoding: old.key, as: UTF8.self)) at revision \(context.revision)"
      guard let choice else {
        timeline.fail("a tick removes a key before its expiry: \(place)")
        continue
      }
      timeline.count(.eviction)
      lastEviction = context.revision
      if let fault = Self.objection(to: settings, hasExpiry: lifetime != nil) {
        timeline.fail("a key is evicted \(fault): \(place)")
      }
      if old.version > choice {
        timeline.fail("a key is evicted that was written after the choice: \(place)")
      }
      if earlierEviction > choice { timeline.fail("two evictions remove the same excess: \(place)") }
    }
    return outcome
  }

  private static func objection(to settings: ClusterSettings, hasExpiry: Bool) -> String? {
    guard settings[.dataLimit] > 0 else { return "while the data has no limit" }
    return switch settings.policy {
    case .noEviction: "under noeviction"
    case .allKeysLRU, .allKeysLFU, .allKeysRandom: nil
    case .volatileLRU, .volatileLFU, .volatileRandom, .volatileTTL: hasExpiry ? nil : "that has no expiry"
    }
  }

  /// Returns the revision at which an eviction was chosen, from its bytes in the log; nil for other commands.
  private static func choice(of command: KeyValueCommand) -> UInt64? {
    guard case .run(let calls, _) = command, calls.count == 1, calls[0].arguments[0].starts(with: [0, 3])
    else { return nil }
    var reader = ByteReader(Bytes(calls[0].arguments[0].dropFirst(2)))
    return try? reader.readUInt64()
  }

  private static func versions(in machine: KeyValueMachine) -> [WatchedKey] {
    let keys = WorkloadKeys.all.map { WatchedKey(namespace: namespace, key: Bytes($0.utf8), version: 0) }
    guard case .versions(let found) = machine.read(.versions(keys)) else {
      preconditionFailure("the default user may read all keys")
    }
    return found
  }

  /// Returns the milliseconds until a key expires; nil if it never does.
  private static func lifetime(of key: Bytes, in machine: KeyValueMachine) -> UInt64? {
    let call = KeyValueCall(namespace: namespace, arguments: [Bytes("PTTL".utf8), key])
    guard case .replies(let replies) = machine.read(.run([call])), case .integer(let left)? = replies.first
    else { preconditionFailure("the default user may read all keys") }
    return UInt64(exactly: left)
  }
}
