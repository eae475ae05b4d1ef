import ArgumentParser
import RaftProcess
import RaftSystem

/// What `--help` prints. The parser would list the commands and a node's options without any order.
struct HelpText {
  private let program: any DocumentedRootCommand.Type

  private static let columns = 100

  init(of program: any DocumentedRootCommand.Type) { self.program = program }

  /// Returns the help of the command with these names, given that of the parser.
  func text(for names: [String], ofParser text: String) -> String {
    guard !names.isEmpty else { return overview }
    guard names != ["run"] else { return ofNode }
    let examples = CommandExamples.of(names).map { "  " + $0 }
    return TextFile.trimmed(text) + "\n\n" + Self.section("Examples", examples)
  }

  private var overview: String {
    let first = ManualPage(of: program).optionsByTopic[0].options.map { option in
      Self.row(option.head, option.text.split(separator: ". ")[0] + ".", indent: 27)
    }
    let tasks = program.tasks.map { task, commands in
      Self.section(task, commands.map { Self.row($0._commandName, $0.configuration.abstract, indent: 18) })
    }
    let more = [
      Self.row("raftnode COMMAND --help", "The options of a command, with examples.", indent: 27),
      Self.row("raftnode run --help", "All options of a node, and how to start a cluster.", indent: 27),
    ]
    return
      ([head, Self.section("Start a node", ["  raftnode --ip 127.0.0.1:5000"] + first)] + tasks + [
        Self.section("More help", more)
      ])
      .joined(separator: "\n\n")
  }

  private var ofNode: String {
    let topics = ManualPage(of: program).optionsByTopic.map { topic, options in
      Self.section(topic, options.map { Self.row($0.head, $0.text, indent: 27) })
    }
    let examples = ManualPage.examples.flatMap { title, lines in ["  \(title)"] + lines.map { "    \($0)" } }
    let statuses = ExitStatus.allCases.map { Self.row("\($0.rawValue)", $0.explanation, indent: 6) }
    return ([head] + topics + [Self.section("Examples", examples), Self.section("Exit status", statuses)])
      .joined(separator: "\n\n")
  }

  private var head: String {
    """
    \(program.configuration.abstract)

    USAGE: raftnode [run] --ip HOST:PORT [--peers HOST:PORT,...] [options]
           raftnode COMMAND ...
    """
  }

  private static func section(_ title: String, _ rows: [String]) -> String {
    (["\(title.uppercased()):"] + rows).joined(separator: "\n")
  }

  /// Returns a name with its explanation, whose lines begin at `indent`.
  private static func row(_ name: String, _ text: String, indent: Int) -> String {
    let margin = String(repeating: " ", count: indent - 1)
    var lines = name.count + 3 < indent ? ["  \(name)".padded(to: indent - 1)] : ["  \(name)", margin]
    for word in text.split(separator: " ") {
      if lines[lines.count - 1].count + word.count >= columns { lines.append(margin) }
      lines[lines.count - 1] += " " + word
    }
    return lines.joined(separator: "\n")
  }
}
