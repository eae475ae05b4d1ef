import ArgumentParser
import RaftProcess

/// The program as the parser runs it.
package protocol RootCommand: ParsableCommand {
  associatedtype Documented: DocumentedRootCommand
}

/// The program as described to shells and the manual page, with a node's options on its root. Completions
/// ignore the parser's default subcommand, so they would otherwise offer a node's options only after `run`.
package protocol DocumentedRootCommand: ParsableCommand {
  /// The command of RaftImport, which builds on this module.
  static var importCommand: any ParsableCommand.Type { get }
  /// The names of a node's options by topic, separated by blanks. The first topic has those of a first start.
  static var optionTopics: KeyValuePairs<String, String> { get }
}

extension DocumentedRootCommand {
  /// The commands that don't run a node, by task, as the help lists them.
  static var tasks: KeyValuePairs<String, [any ParsableCommand.Type]> {
    [
      "Use keys": [
        GetCommand.self, PutCommand.self, DeleteCommand.self, ScanCommand.self, WatchCommand.self,
        LockCommand.self, RegisterCommand.self,
      ],
      "Operate a cluster": [
        StatusCommand.self, MemberCommand.self, SiteCommand.self, TransferLeadershipCommand.self,
        ConfigCommand.self, BenchCommand.self,
      ],
      "Control access": [ClusterKeyCommand.self, UserCommand.self, NamespacesCommand.self],
      "Back up and move data": [BackupCommand.self, SnapshotCommand.self, importCommand, ExportCommand.self],
      "See and undo changes": [
        HistoryCommand.self, DiffCommand.self, RevertCommand.self, EraseVersionsCommand.self,
      ],
      "Check and repair": [
        VerifyCommand.self, OfflineDataCheckCommand.self, ClockCommand.self, CrashCommand.self,
        RecoverCommand.self,
      ],
      "Set up a shell": [ManualCommand<Self>.self, CompletionsCommand<Self>.self],
    ]
  }

  package static var operatorCommands: [any ParsableCommand.Type] { tasks.flatMap(\.value) }
}

struct ManualCommand<Program: DocumentedRootCommand>: ParsableCommand {
  static var configuration: CommandConfiguration {
    CommandConfiguration(
      commandName: "manual", abstract: "Print the manual page, in the format of man.")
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
