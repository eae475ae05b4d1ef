import ArgumentParser
import RaftProcess
import RaftSystem

/// The outcome of parsing a command line. It is a value, so tests can cover every valid and invalid command
/// line.
package enum ParsedCommandLine {
  /// Runs this command.
  case run(any ParsableCommand)
  /// Prints the help or the version, and exits successfully.
  case print(String)
  /// Prints this line to standard error, and exits with ``ExitStatus/usage``.
  case refuse(String)

  /// Parses the arguments of a program, without the program's name. If they name no command, the arguments
  /// are those of the default subcommand.
  package init<Program: RootCommand>(_ arguments: [String], of program: Program.Type) {
    // The parser has this option as well, but its completions lack the options of the default subcommand.
    let arguments =
      arguments.first == "--generate-completion-script" ? ["completions"] + arguments.dropFirst() : arguments
    let path = CommandPath(arguments, in: program)
    // Most options of a node are only in its own help.
    let topic = arguments.first?.hasPrefix("-") == true ? ["run"] : path.names
    func refusal(_ message: String) -> Self {
      // The parser quotes a value that it refuses, even a private key.
      let shown = message.contains(ArgumentParsing.keyMark) ? ArgumentParsing.keyAsPath : message
      let text = shown.split(whereSeparator: \.isNewline).joined(separator: " ")
      return .refuse("raftnode: \(text) (see raftnode \(topic.map { "\($0) " }.joined())--help)")
    }
    do {
      try Self.refuseRepetitions(arguments)
      if path.names.isEmpty, let mistake = path.mistake { throw UsageError(mistake) }
      var parsed = try Self.parseAsDefault(arguments, of: program) ?? program.parseAsRoot(arguments)
      // The parser has its own help command, which throws the text to print.
      if type(of: parsed)._commandName == "help" { try parsed.run() }
      self = .run(parsed)
    } catch let error as UsageError {
      self = refusal(error.description)
    } catch {
      guard program.exitCode(for: error).isSuccess else {
        self = refusal(path.mistake ?? program.message(for: error))
        return
      }
      let text = program.fullMessage(for: error)
      // Programs read these, so they get no examples.
      let isData = text == program.configuration.version || arguments.contains("--experimental-dump-help")
      self = .print(
        isData ? text : HelpText(of: Program.Documented.self).text(for: path.names, ofParser: text))
    }
  }

  /// Parses the options of the default subcommand without the other subcommands, which would take longer than
  /// the rest of a node's start. Returns nil if the arguments are anything else.
  private static func parseAsDefault(_ arguments: [String], of program: any ParsableCommand.Type) -> (
    any ParsableCommand
  )? {
    guard arguments.first?.hasPrefix("-") == true, let standard = program.configuration.defaultSubcommand,
      let parsed = try? standard.parseAsRoot(arguments), type(of: parsed) == standard
    else { return nil }
    return parsed
  }

  /// Runs the command, or prints the text. On failure, it exits.
  package func perform() {
    switch self {
    case .run(var command):
      do {
        try command.run()
        try StandardOutput.finish()
      } catch { type(of: command).exit(withError: error) }
    case .print(let text):
      Swift.print(text)
      do { try StandardOutput.finish() } catch { exit(ExitStatus.storeFailed.rawValue) }
    case .refuse(let line):
      StandardError.write(line)
      exit(ExitStatus.usage.rawValue)
    }
  }

  static let shortNames = [
    "-d": "--database", "-v": "--volume", "-t": "--timeout", "-n": "--namespace", "-l": "--limit",
    "-w": "--watch",
  ]

  /// Rejects repeated options, except the one that takes a list. The parser would silently take the last one.
  private static func refuseRepetitions(_ arguments: [String]) throws(UsageError) {
    var seen: [String] = []
    for argument in arguments.prefix(while: { $0 != "--" }) where argument.hasPrefix("-") && argument != "-" {
      let name = String(argument.prefix { $0 != "=" })
      let option = shortNames[name] ?? name
      if option == "--namespace", arguments.starts(with: ["site", "split"]) { continue }
      guard !seen.contains(option) else { throw UsageError("\(option) is given more than once") }
      seen.append(option)
    }
  }
}
