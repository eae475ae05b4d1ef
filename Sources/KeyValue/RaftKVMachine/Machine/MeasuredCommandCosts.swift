import RaftCore
import RaftStateMachine
import Synchronization

/// The work that each namespace's commands and scripts have recently taken, from which a node estimates the work of a write
/// before it proposes that. No result depends on it. Any thread may use this object.
package final class MeasuredCommandCosts: Sendable {
  /// The expected work of a write.
  package struct Estimate: Hashable, Sendable {
    package var units = 0
    /// Whether a part of that work doesn't follow from the size of the request.
    package var isMeasured = false
  }

  private struct Cost {
    var mean = 0
    var samples = 0

    /// The mean follows about the last 32 runs. With the maximum instead, one slow run would make a thousand quick ones go singly.
    mutating func add(_ units: Int) {
      samples += 1
      mean += (units - mean) / min(samples, 32)
    }

    /// The writes in flight can at most double with each round trip. Otherwise, a script's first run could be a quick exception,
    /// and let a hundred slow ones into the log.
    var expected: Int { max(mean, unknownUnits / max(samples, 1)) }
  }

  private struct State {
    var commands: [UInt64: Cost] = [:]
    /// Clients can make up any number of scripts, which must not displace the commands.
    var scripts: [UInt64: Cost] = [:]
  }

  /// The assumed work of a command that has never run, which is a tenant's whole window.
  private static var unknownUnits: Int { 10 * TenantCharge.unitsPerMillisecond }
  /// The work of a word whose command takes time in proportion to its size, and the cost of carrying a byte through the log.
  private static var wordUnits: Int { 4 << 10 }
  private static var byteUnits: Int { 16 }
  private static var countMax: Int { 16_384 }

  private let state = Mutex(State())
  private let isWanted = Atomic(false)

  /// Whether the machine should measure its calls. That begins with the first estimate, so a single namespace doesn't pay for it.
  var isMeasuring: Bool { isWanted.load(ordering: .relaxed) }

  /// Notes the work of a call.
  @inline(never)
  func note(_ call: borrowing KeyValueCall, units: Int) {
    guard let info = call.info, info.mayAmplify || !info.isWrite else { return }
    let (command, script) = Self.keys(of: call, info)
    state.withLock { state in
      if state.commands.count >= Self.countMax { state.commands = [:] }
      if state.scripts.count >= Self.countMax { state.scripts = [:] }
      // For EVAL, the command stands for the first run of any script.
      if script.map({ state.scripts[$0] == nil }) ?? true {
        state.commands[command, default: Cost()].add(units)
      }
      if let script { state.scripts[script, default: Cost()].add(units) }
    }
  }

  package func estimate(_ command: KeyValueCommand, bytes: Int) -> Estimate {
    switch command {
    case .by(_, let command): estimate(command, bytes: bytes)
    case .run(let calls, _): estimate(calls, bytes: bytes)
    case .change(let changes): Estimate(units: Self.byteUnits * bytes + 2 * Self.wordUnits * changes.count)
    case .put, .delete, .tick, .users, .backup: Estimate(units: Self.byteUnits * bytes + 2 * Self.wordUnits)
    }
  }

  package func estimate(_ calls: [KeyValueCall], bytes: Int) -> Estimate {
    var (words, measured, longest) = (0, 0, 0)
    for position in calls.indices {
      guard let info = calls[position].info, info.mayAmplify || !info.isWrite else {
        words &+= calls[position].arguments.count - 1
        continue
      }
      // The push of an element has paid for its pop. With turns, consumers would wait behind the producers whom they relieve.
      if info.isPop, info.isBlocking || calls[position].arguments.count == 2 { continue }
      let units = expectedUnits(of: calls[position], info)
      (measured, longest) = (measured &+ units, max(longest, units))
    }
    // The state machine leaves the rest of a long pipeline to a further entry.
    measured = min(measured, WorkMeter.pipelineUnits &+ longest)
    return Estimate(
      units: Self.byteUnits * bytes + Self.wordUnits * words + measured, isMeasured: measured > 0)
  }

  private func expectedUnits(of call: borrowing KeyValueCall, _ info: CommandInfo) -> Int {
    if !isMeasuring { isWanted.store(true, ordering: .relaxed) }
    let (command, script) = Self.keys(of: call, info)
    return state.withLock { state in
      (script.flatMap { state.scripts[$0] } ?? state.commands[command] ?? Cost()).expected
    }
  }

  private static func keys(of call: borrowing KeyValueCall, _ info: CommandInfo) -> (
    command: UInt64, script: UInt64?
  ) {
    let command = ByteHash.hash(call.namespace, seed: UInt64(info.number))
    guard info.isScript, call.arguments.count > 1 else { return (command, nil) }
    return (command, call.arguments.withWord(1) { ByteHash.hash(borrowed: BorrowedBytes($0), seed: command) })
  }
}
