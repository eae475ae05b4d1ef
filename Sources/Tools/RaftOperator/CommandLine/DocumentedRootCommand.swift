import ArgumentParser
import RaftProcess

/// The program as described to shells and the manual page, with a node's options on its root. Completions
/// ignore the parser's default subcommand, so they would otherwise offer a node's options only after `run`.
package protocol DocumentedRootCommand: ParsableCommand {
  /// The command of RaftImport, which builds on this module.
  static var importCommand: any ParsableCommand.Type { get }
}

extension DocumentedRootCommand {
  /// The commands that don't run a node, in the order in which the help lists them.
  package static var operatorCommands: [any ParsableCommand.Type] {
    [
      StatusCommand.self, MemberCommand.self, SiteCommand.self, TransferLeadershipCommand.self,
      GetCommand.self,
      PutCommand.self,
      DeleteCommand.self, ScanCommand.self, WatchCommand.self, LockCommand.self, RegisterCommand.self,
      UserCommand.self, SnapshotCommand.self, BackupCommand.self,
      HistoryCommand.self, DiffCommand.self, RevertCommand.self, EraseVersionsCommand.self, importCommand,
      ExportCommand.self,
      ConfigCommand.self, NamespacesCommand.self, ClockCommand.self, VerifyCommand.self,
      OfflineDataCheckCommand.self,
      CrashCommand.self, RecoverCommand.self,
      ClusterKeyCommand.self,
      BenchCommand.self,
      ManualCommand<Self>.self, CompletionsCommand<Self>.self,
    ]
  }

  /// The part of a node's help that follows its options.
  package static var overview: String {
    let commands = operatorCommands.map { command in
      "  \(command._commandName.padded(to: 14)) \(command.configuration.abstract)"
    }
    let examples = ManualPage.examples.map { title, lines in
      "  \(title)\n" + lines.map { "    \($0)" }.joined(separator: "\n")
    }
    let statuses = ExitStatus.allCases.map { "  \($0.rawValue)  \($0.explanation)" }
    return """
      COMMANDS, besides running a node (for details: raftnode COMMAND --help):
      \(commands.joined(separator: "\n"))

      EXAMPLES:
      \(examples.joined(separator: "\n\n"))

      EXIT STATUS:
      \(statuses.joined(separator: "\n"))
      """
  }
}

struct ManualCommand<Program: DocumentedRootCommand>: ParsableCommand {
  static var configuration: CommandConfiguration {
    CommandConfiguration(
      commandName: "manual", abstract: "Print the manual page, in the format of man.",
      discussion: "To read it: raftnode manual | man -l -")
  }

  func run() { print(ManualPage(of: Program.self).text) }
}

/// Prints a shell's completion script.
struct CompletionsCommand<Program: DocumentedRootCommand>: ParsableCommand {
  static var configuration: CommandConfiguration {
    CommandConfiguration(
      commandName: "completions", abstract: "Print a completion script for a shell.",
      discussion: """
        bash: raftnode completions bash > ~/.local/share/bash-completion/completions/raftnode
        zsh:  raftnode completions zsh > _raftnode, in a directory of $fpath
        fish: raftnode completions fish > ~/.config/fish/completions/raftnode.fish
        """)
  }

  @Argument(help: "bash, zsh or fish.", completion: .list(["bash", "zsh", "fish"])) var shell: String

  func validate() throws {
    guard CompletionShell(rawValue: shell) != nil else {
      throw ValidationError("the shell is '\(shell)'; it must be bash, zsh or fish")
    }
  }

  func run() { CompletionShell(rawValue: shell).map { print(Program.completionScript(for: $0)) } }
}
