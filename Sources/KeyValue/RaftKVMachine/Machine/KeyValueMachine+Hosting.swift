import RaftCore
import RaftStateMachine

extension KeyValueMachine: HostedStateMachine {
  package static var declaredTraits: MachineTraits {
    var traits = MachineTraits(.store)
    (traits.isOfProgram, traits.isSplittable) = (false, true)
    return traits
  }

  // The default does the same, but in generic code.
  package mutating func apply(_ run: inout CommandRun, next: CommandRun.Next) throws(MalformedBytes) {
    while true {
      let outcome = apply(try KeyValueCommand(whole: run.command), at: run.context)
      guard next(&run, run.keepsOutcomes ? BoxedOutcome(outcome) : nil) else { return }
    }
  }

  package mutating func resume(atLevel level: UInt8) {
    keyspace.rules = Rules(ApplyContext(revision: 0, time: 0, level: level))
    keepCounts()
  }

  package mutating func correctTime(to offset: LogToWallClockOffset) { keyspace.correctTime(to: offset) }
}
