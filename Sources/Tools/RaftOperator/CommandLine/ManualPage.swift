import ArgumentParser
import RaftCore
import RaftKVClient
import RaftProcess
import RaftServer

/// The manual page, generated from the help of the commands, so that the two always agree.
struct ManualPage {
  /// A command, as the parser describes it.
  struct Command {
    var commandName: String
    var abstract: String?
    var discussion: String?
    /// The subcommands, except `help`, which every command has.
    var shownSubcommands: [Command]
    var shownArguments: [Argument]

    init(_ description: JSONValue) {
      commandName = description["commandName"]?.string ?? ""
      abstract = description["abstract"]?.string
      discussion = description["discussion"]?.string
      shownSubcommands = ManualPage.shown(description["subcommands"]).map(Command.init)
        .filter { $0.commandName != "help" }
      shownArguments = ManualPage.shown(description["arguments"]).map(Argument.init)
    }
  }

  /// An option, a flag or a positional argument.
  struct Argument {
    var kind: String
    var isOptional: Bool
    var followsDashes: Bool
    /// The names, with the short ones first.
    var spellings: [String]
    var valueName: String?
    var defaultValue: String?
    var abstract: String?

    var isPositional: Bool { kind == "positional" }

    /// The spellings and the value, such as `-v, --volume <dir>`.
    var head: String {
      let value = valueName ?? "value"
      return isPositional
        ? value.uppercased() : spellings.joined(separator: ", ") + (kind == "option" ? " <\(value)>" : "")
    }

    /// The description, with the default.
    var text: String {
      (abstract ?? "")
        + (["", "false"].contains(defaultValue ?? "") ? "" : " (default: \(defaultValue ?? ""))")
    }

    init(_ description: JSONValue) {
      kind = description["kind"]?.string ?? ""
      isOptional = description["isOptional"]?.bool ?? false
      followsDashes = description["parsingStrategy"]?.string == "postTerminator"
      let names = (description["names"]?.elements ?? []).map { name in
        (name["kind"]?.string == "long" ? "--" : "-") + (name["name"]?.string ?? "")
      }
      spellings = names.filter { !$0.hasPrefix("--") } + names.filter { $0.hasPrefix("--") }
      valueName = description["valueName"]?.string
      defaultValue = description["defaultValue"]?.string
      abstract = description["abstract"]?.string
    }
  }

  /// Returns the parser's descriptions of commands or arguments, except hidden ones.
  private static func shown(_ descriptions: JSONValue?) -> [JSONValue] {
    (descriptions?.elements ?? []).filter { $0["shouldDisplay"]?.bool ?? true }
  }

  /// Examples of how to start and query nodes.
  static let examples = [
    ("A cluster of one:", ["raftnode --ip 127.0.0.1:5001"]),
    (
      "A cluster of three. Run each command on its own machine, or in its own terminal:",
      [
        "raftnode --ip 10.0.0.1:5000 --peers 10.0.0.2:5000,10.0.0.3:5000",
        "raftnode --ip 10.0.0.2:5000 --peers 10.0.0.1:5000,10.0.0.3:5000",
        "raftnode --ip 10.0.0.3:5000 --peers 10.0.0.1:5000,10.0.0.2:5000",
      ]
    ),
    (
      "Add a fourth node, and admit it from a member's machine:",
      [
        "raftnode --ip 10.0.0.4:5000 --peers 10.0.0.2:5000",
        "raftnode member add 10.0.0.4:5000 --ip 10.0.0.2:5000",
      ]
    ),
    (
      "Send a request to any node:",
      [#"echo '{"type":"put","key":"color","value":"blue"}' | nc -N 10.0.0.1 5000"#]
    ),
    ("Check the cluster, and get advice if there is a problem:", ["raftnode status --ip 10.0.0.1:5000"]),
  ]

  let root: Command
  /// The options of a node. Those without a topic come last.
  let optionsByTopic: [(topic: String, options: [Argument])]
  private var lines: [String] = []

  private let version: String

  init(of program: any DocumentedRootCommand.Type) {
    let description = NodeReply.document(Bytes(program._dumpHelp().utf8)).flatMap(JSONValue.init)
    version = program.configuration.version
    root = Command(description?["command"] ?? .null)
    let options = root.shownArguments
    let topics = program.optionTopics.map { topic, names in
      (
        topic: topic,
        options: names.split(separator: " ").flatMap { name in
          options.filter { $0.spellings.contains(String(name)) }
        }
      )
    }
    let listed = topics.flatMap(\.options).map(\.spellings)
    optionsByTopic = topics + [("Other options", options.filter { !listed.contains($0.spellings) })]
    writeHead()
    section("OPTIONS OF A NODE")
    for (topic, options) in optionsByTopic {
      lines.append(".SS \"\(Self.escaped(topic))\"")
      for option in options { write(option) }
    }
    for (task, commands) in program.tasks {
      section("COMMANDS: \(task.uppercased())")
      for command in root.shownSubcommands
      where commands.contains(where: { $0._commandName == command.commandName }) {
        write(command, after: root.commandName)
      }
    }
    writeTail()
  }

  /// The page, in the format of `man`.
  var text: String { lines.joined(separator: "\n") }

  private mutating func writeHead() {
    lines.append(#".\" Made by: raftnode manual"#)
    lines.append(".TH RAFTNODE 1 \"\" \"\(version)\" \"User commands\"")
    section("NAME")
    lines.append(
      #"raftnode \- a node of a replicated, namespaced key-value store, and commands for its operators"#)
    section("SYNOPSIS")
    for usage in [
      "[run] --ip HOST:PORT [--peers HOST:PORT,...] [OPTION...]", "COMMAND [OPTION...] [ARGUMENT...]",
    ] {
      lines += [".B raftnode", Self.escaped(usage), ".br"]
    }
    section("DESCRIPTION")
    paragraph(
      """
      Three or more nodes hold the same data. Any node can serve any client, and the data stays available and correct \
      while a minority of the nodes is down. Without a command, raftnode runs a node until it is stopped by SIGTERM \
      or SIGINT. Clients use JSON or the Redis protocol, on the same port as the nodes themselves.
      """)
  }

  private mutating func writeTail() {
    section("EXIT STATUS")
    for status in ExitStatus.allCases { item("\(status.rawValue)", status.explanation) }
    section("ENVIRONMENT")
    item(
      NodeAddressParser.variable,
      "Nodes of the cluster, separated by commas, for commands without --ip. Running a node ignores it."
    )
    item(
      "RAFTNODE_IP, RAFTNODE_KEY, ...",
      "Each option of a node, in capitals and with underscores. The command line overrides them, and they override the file of --config."
    )
    item(
      LockCommand.tokenVariable,
      "Set by lock for its command: a number that is higher for each holder of the lock.")
    section("FILES")
    item("data", "The directory of the nodes without --volume, below the one where they were started.")
    item(
      "~/.local/state/raftnode/volume-of-ADDRESS",
      "Where such a node has its data, so that it doesn't start empty in another working directory. XDG_STATE_HOME replaces ~/.local/state."
    )
    item(
      "members-of-ADDRESS",
      "In the directory of a node that keeps its data in memory: the addresses of the other members, so that the node finds them again after a restart. Remove this file if the cluster no longer exists."
    )
    section("EXAMPLES")
    for (title, commands) in Self.examples { write(examples: commands, after: title) }
  }

  private mutating func write(_ command: Command, after path: String) {
    let name = "\(path) \(command.commandName)"
    let subcommands = command.shownSubcommands
    let positional = command.shownArguments.filter(\.isPositional).map { argument in
      let word = (argument.valueName ?? "value").uppercased()
      let value = argument.followsDashes ? "-- \(word)..." : word
      return argument.isOptional ? "[\(value)]" : value
    }
    let options = command.shownArguments.filter { !$0.isPositional }
    lines.append(".SS \"\(Self.escaped(([name] + positional).joined(separator: " ")))\"")
    if let abstract = command.abstract { paragraph(abstract) }
    if let discussion = command.discussion { write(discussion: discussion) }
    for subcommand in subcommands { write(subcommand, after: name) }
    guard subcommands.isEmpty else { return }
    write(
      examples: CommandExamples.of(name.split(separator: " ").dropFirst().map(String.init)),
      after: "For example:")
    for argument in command.shownArguments.filter(\.isPositional) { write(argument) }
    for option in options { write(option) }
  }

  private mutating func write(_ argument: Argument) { item(argument.head, argument.text) }

  private mutating func write(examples: [String], after title: String) {
    paragraph(title)
    lines += [".RS 4", ".nf"] + examples.map(Self.escaped) + [".fi", ".RE"]
  }

  private mutating func section(_ name: String) { lines.append(".SH \"\(name)\"") }

  private mutating func paragraph(_ text: String) { lines += [".PP", Self.escaped(text)] }

  /// Writes a discussion, and keeps its line breaks.
  private mutating func write(discussion: String) {
    lines.append(".PP")
    for (number, line) in discussion.split(separator: "\n").enumerated() {
      if number > 0 { lines.append(".br") }
      lines.append(Self.escaped(String(line)))
    }
  }

  private mutating func item(_ head: String, _ text: String) {
    lines += [".TP", ".B \(Self.escaped(head))", Self.escaped(text)]
  }

  /// Returns text escaped for the source of a page. Readers can copy its hyphens, and none of its lines is a
  /// request.
  static func escaped(_ text: String) -> String {
    let escaped = text.replacing("\\", with: #"\e"#).replacing("-", with: #"\-"#).replacing("\n", with: " ")
    return escaped.hasPrefix(".") || escaped.hasPrefix("'") ? #"\&"# + escaped : escaped
  }
}
