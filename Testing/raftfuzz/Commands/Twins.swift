import RaftCore
import RaftKV
import RaftServer

/// Two replicas that apply the same entries. The second one starts from a snapshot of the first.
struct Twins {
  private var first = KeyValueMachine.withSmallLimits
  private var second: KeyValueMachine?
  private var index: UInt64 = 0
  private var time: UInt64 = 1_700_000_000_000
  /// The most processor time used by an entry or a query.
  private(set) var slowest = (milliseconds: 0.0, text: "")

  /// Applies a command in the form in which it comes out of the log.
  mutating func apply(_ command: KeyValueCommand) throws(FuzzFailure) -> KeyValueOutcome {
    guard let decoded = try? KeyValueCommand(decoding: command.encoded()) else {
      throw FuzzFailure(reason: "the command cannot be read from the log")
    }
    index += 1
    time += index % 7 == 0 ? 900 : 1
    let context = ApplyContext(revision: index, time: time)
    let start = ProcessorTime.milliseconds
    let outcome = first.apply(decoded, at: context)
    note(ProcessorTime.milliseconds - start)
    if let other = second?.apply(decoded, at: context), other != outcome {
      throw FuzzFailure(reason: "two replicas answer differently")
    }
    return outcome
  }

  private static func isRandom(_ call: KeyValueCall) -> Bool {
    ["randomkey", "srandmember", "hrandfield", "zrandmember"].contains(
      String(decoding: call.arguments.first ?? [], as: UTF8.self))
  }

  /// Sends a query to both replicas.
  mutating func read(_ query: KeyValueQuery) throws(FuzzFailure) -> KeyValueAnswer {
    let start = ProcessorTime.milliseconds
    let answer = first.read(query)
    note(ProcessorTime.milliseconds - start)
    // The replicas don't remember the same changes.
    if case .changes = query { return answer }
    // Outside the log, each replica makes its own random choices.
    if case .run(let calls) = query, calls.contains(where: Self.isRandom) { return answer }
    if let other = second?.read(query), other != answer {
      throw FuzzFailure(reason: "two replicas answer differently")
    }
    return answer
  }

  private mutating func note(_ milliseconds: Double) {
    if milliseconds > slowest.milliseconds { slowest = (milliseconds, LastWords.current) }
  }

  /// Starts or replaces the second replica from a snapshot.
  mutating func restore() throws(FuzzFailure) {
    var machine = KeyValueMachine()
    do throws(MalformedBytes) {
      try machine.restore(from: first.snapshotBytes())
    } catch {
      throw FuzzFailure(reason: "a replica refuses the snapshot of another one: \(error)")
    }
    machine.resume(after: index)
    second = machine
    try compare()
  }

  /// Checks that both replicas have the same state, byte for byte.
  func compare() throws(FuzzFailure) {
    guard let second else { return }
    guard first.snapshotBytes() == second.snapshotBytes() else {
      throw FuzzFailure(reason: "two replicas have different states")
    }
  }
}

extension KeyValueMachine {
  /// A machine with the limits of an operator who distrusts the clients.
  static var withSmallLimits: KeyValueMachine {
    var machine = KeyValueMachine()
    let changes = [SettingChange(.workLimit, to: 50), SettingChange(.replyLimit, to: 8 << 20)]
    _ = machine.apply(.set(changes), at: ApplyContext(revision: 0, time: 0))
    return machine
  }
}
