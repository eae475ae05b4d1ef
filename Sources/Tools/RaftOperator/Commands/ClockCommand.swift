import ArgumentParser
import RaftSystem

/// Corrects the time of the cluster.
struct ClockCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "clock", abstract: "Correct the time of the cluster.", subcommands: [Correct.self])

  struct Correct: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Set the cluster's time to the clocks that most members agree on.",
      discussion: "Set the clocks of the machines first. Keys and locks keep their remaining lifetimes.")

    /// The time to wait for the members to notice that a clock was set, in milliseconds.
    private static let settlingMilliseconds = 10_000

    @OptionGroup var node: NodeConnectionOptions

    func perform() throws {
      let deadline = SystemClock.milliseconds + Self.settlingMilliseconds
      while true {
        do throws(NodeError) {
          let reply = try node.ask(NodeRequest("clock", [("action", "correct")]))
          return node.show(reply, "the cluster's time agrees with the clocks of its members")
        } catch {
          guard case .refused(let failure) = error, failure.code == "not_ready",
            SystemClock.milliseconds < deadline
          else { throw error }
          WaitNotice.pause(milliseconds: 250, for: "the members to agree on the time")
        }
      }
    }
  }
}
