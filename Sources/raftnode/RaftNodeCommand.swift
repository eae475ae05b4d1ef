import ArgumentParser
import Dispatch
import RaftImport
import RaftOperator
import RaftProcess
import RaftServer
import RaftSystem

/// The program. Without a subcommand, it runs a node.
struct RaftNodeCommand: RootCommand {
  typealias Documented = ManPageAndCompletionRoot

  /// The version that nodes report in their status.
  static let versionNumber = "0.11.0"

  static let configuration = CommandConfiguration(
    commandName: "raftnode", version: "raftnode \(versionNumber)",
    subcommands: [NodeCommandOptions.self] + ManPageAndCompletionRoot.operatorCommands,
    defaultSubcommand: NodeCommandOptions.self)
}

/// The command that runs a node. ``Launcher`` does the work.
///
/// The options are the command itself, because the parser would validate an option group several times.
extension NodeCommandOptions: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "run",
    abstract: "A node of a replicated, namespaced key-value store.")

  func validate() throws { _ = try NodeLaunchConfiguration(self) }

  func run() throws {
    let placement: NodePlacement
    do { placement = try NodePlacement(self) } catch {
      StandardError.write("raftnode: \(error)")
      RaftSystem.exit(ExitStatus.usage.rawValue)
    }
    let plan = placement.plan
    if let refusal = ThreadCheck(store: plan.settings.store.kind).refusal {
      StandardError.write("raftnode: \(refusal)")
      RaftSystem.exit(ExitStatus.unavailable.rawValue)
    }
    MemoryLimit.state(plan.settings.memoryLimit)
    let launcher = Launcher(plan)
    // Tasks started by the main thread inherit its higher priority, which an ordinary user may not set.
    // libdispatch would complain about that on standard error.
    Task.detached(priority: .medium) { RaftSystem.exit(await launcher.run().rawValue) }
    dispatchMain()
  }
}

/// The program as described to shells and the manual page, with a node's options on the root command.
/// Completions ignore the parser's default subcommand, so they would otherwise offer a node's options only
/// after `run`.
struct ManPageAndCompletionRoot: DocumentedRootCommand {
  static let configuration = CommandConfiguration(
    commandName: RaftNodeCommand._commandName, abstract: NodeCommandOptions.configuration.abstract,
    version: RaftNodeCommand.configuration.version, subcommands: RaftNodeCommand.configuration.subcommands)

  static var importCommand: any ParsableCommand.Type { ImportCommand.self }

  @OptionGroup var options: NodeCommandOptions
}
