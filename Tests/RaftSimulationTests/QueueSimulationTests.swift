import RaftCore
import RaftServer
import RaftSimulation
import Testing

private struct Kitchen: TypedStateMachine {
  static let commands: [any TypedCommand<Kitchen>.Type] = [Bake.self, Ring.self]
  var timers = Timers<Kitchen>()
  var events = Outbox<Int>()
  var rings = 0

  struct Bake: TypedCommand {
    static let name = "bake"
    var milliseconds: UInt64

    func apply(to kitchen: inout Kitchen, at context: ApplyContext) {
      kitchen.events.limit = 3
      kitchen.timers.schedule(Ring(), at: context.time + milliseconds)
      if milliseconds % 2 == 0 { kitchen.events.append(0) }
    }
  }

  struct Ring: TypedCommand {
    static let name = "ring"

    func apply(to kitchen: inout Kitchen, at context: ApplyContext) {
      kitchen.rings += 1
      kitchen.events.append(kitchen.rings)
    }
  }
}

@Suite("Timers and outboxes in a simulation")
struct QueueSimulationTests {
  private func simulation(seed: UInt64) -> Simulation<SimulatedMachine<Kitchen>> {
    Simulation(of: Kitchen(), plan: SimulationPlan(seed: seed, nodes: 3, ticks: 1_500)) { _, random in
      AnyTypedCommand(Kitchen.Bake(milliseconds: random.next() % 1_000))
    }
  }

  @Test("they keep their promises, and an invariant sees only the program's own commands")
  func promises() {
    let report = simulation(seed: 3).invariant("only a timer rings") { before, command, after in
      after.rings == before.rings + (command.value is Kitchen.Ring ? 1 : 0)
        && (command.value is Kitchen.Ring || command.value is Kitchen.Bake)
    }.run()
    #expect(report.violations == [] && report.acknowledged > 0)
  }

  @Test("timers run, and the outbox is emptied, so that more of them run than it can hold")
  func progress() {
    // The faults of some seeds let few commands through.
    let hasRung = (UInt64(1)...8).contains { seed in
      let report = simulation(seed: seed).invariant("few rings") { _, _, after in after.rings <= 3 }.run()
      return report.brokenInvariant?.name == "few rings"
    }
    #expect(hasRung)
  }
}
