import ArgumentParser

/// The command that the first words of a command line name, such as `member add`.
struct CommandPath {
  private(set) var names: [String] = []
  private var command: any ParsableCommand.Type
  /// The word that follows them, unless it is an option.
  private let next: String?

  init(_ arguments: [String], in program: any ParsableCommand.Type) {
    command = program
    var words = arguments.dropFirst(arguments.first == "help" ? 1 : 0)
    while let found = command.configuration.subcommands.first(where: { $0._commandName == words.first }) {
      names.append(words.removeFirst())
      command = found
    }
    next = words.first.flatMap { $0.hasPrefix("-") ? nil : $0 }
  }

  /// The error for a next word that should have been a subcommand; nil if none is expected.
  var mistake: String? {
    let subcommands = command.configuration.subcommands
    guard let next, !subcommands.isEmpty else { return nil }
    guard !names.isEmpty || !next.hasSuffix(".conf") else {
      return "to read options from a file, use --config FILE"
    }
    // People leave out the first word, as in `raftnode restore`.
    let longer = subcommands.filter { $0.configuration.subcommands.contains { $0._commandName == next } }
    let choices = subcommands.map { $0._commandName }
    let meant = longer.count == 1 ? "\(longer[0]._commandName) \(next)" : choices.nearest(to: next)
    // The word after `config` may be a setting.
    guard meant != nil || names != ["config"] else { return nil }
    let start = names.map { $0 + " " }.joined()
    return "there is no command '\(start)\(next)'; "
      + (meant.map { "did you mean '\(start)\($0)'?" }
        ?? "the commands are \(choices.joined(separator: ", "))")
  }
}
