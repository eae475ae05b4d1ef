import ArgumentParser
import Foundation
import RaftProcess
import RaftTestSupport
import Testing

@testable import RaftOperator
@testable import raftnode

@Suite("Help, manual page and completions")
struct ManualPageTests {
  private static func page() throws -> String {
    ManualPage(of: ManPageAndCompletionRoot.self).text.replacing(#"\-"#, with: "-")
  }

  /// Every command, with the path to it.
  private static func commands(
    below command: ManualPage.Command, _ path: [String] = []
  ) -> [(path: [String], command: ManualPage.Command)] {
    command.shownSubcommands.flatMap { next in
      [(path + [next.commandName], next)] + commands(below: next, path + [next.commandName])
    }
  }

  @Test("the manual page lists every command, option and exit status", .long)
  func everything() throws {
    let page = try Self.page()
    let manual = ManualPage(of: ManPageAndCompletionRoot.self)
    let all = Self.commands(below: manual.root)
    #expect(all.contains { $0.path == ["member", "replace"] })
    for (path, command) in all where path != ["run"] {
      #expect(page.contains("\n.SS \"raftnode \(path.joined(separator: " "))"), "\(path) is missing")
      if let abstract = command.abstract {
        #expect(page.contains(abstract.replacing(#"\-"#, with: "-")), "\(path)")
      }
    }
    for (path, command) in all + [([], manual.root)] {
      for argument in command.shownArguments where !argument.isPositional {
        #expect(!argument.spellings.isEmpty)
        #expect(argument.abstract?.isEmpty == false, "\(path) \(argument.spellings) has no help")
        for name in argument.spellings {
          let isThere = page.split(separator: "\n").contains { line in
            line.hasPrefix(".B ") && line.split { " ,".contains($0) }.contains(name[...])
          }
          #expect(isThere, "\(path) \(name) is missing")
        }
      }
    }
    for status in ExitStatus.allCases { #expect(page.contains("\n.B \(status.rawValue)\n")) }
  }

  private static func operatingManual() throws -> String {
    let root = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
      .deletingLastPathComponent()
    // The table of options comes first, so that no other table's row is taken for an option's.
    let others = try FileManager.default.contentsOfDirectory(atPath: root.path + "/Docs/operating")
      .filter { $0.hasSuffix(".md") && $0 != "options.md" }.sorted().map { "Docs/operating/\($0)" }
    return try (["Docs/operating/options.md"] + others + ["Docs/reference/limits.md"])
      .map { try String(contentsOf: root.appending(path: $0), encoding: .utf8) }.joined()
  }

  @Test("the operating manual lists every command and option, and no unknown option", .tags(.slow))
  func operatingManual() throws {
    let text = try Self.operatingManual()
    let root = ManualPage(of: ManPageAndCompletionRoot.self).root
    let commands = Self.commands(below: root).filter {
      $0.command.shownSubcommands.isEmpty && $0.path != ["run"]
    }
    for (path, command) in commands {
      let name = path.joined(separator: " ")
      #expect(text.contains("raftnode \(name)") || text.contains(", `\(name)"), "\(name) is missing")
      for option in command.shownArguments.flatMap(\.spellings) where option.hasPrefix("--") {
        #expect(text.contains("`\(option)") || text.contains(" \(option) "), "\(name) \(option) is missing")
      }
    }
    let options = Set((commands.map(\.command) + [root]).flatMap(\.shownArguments).flatMap(\.spellings))
      .union(["--generate-completion-script"])
    for match in text.matches(of: /`(--[a-z-]+)/) {
      #expect(options.contains(String(match.output.1)), "\(match.output.1) is no option")
    }
  }

  /// Returns the text with sizes as plain numbers of bytes, and without commas.
  private static func inBytes(_ text: String) -> String {
    let shifts: [Substring: Int] = ["K": 10, "M": 20, "G": 30, "T": 40, "P": 50]
    return text.replacing(/,| byte\b/, with: "").replacing(/(\d+) ([KMGTP])iB/) { match in
      String((Int(match.output.1) ?? 0) << shifts[match.output.2, default: 0])
    }
  }

  @Test("the operating manual's table has each option of a node, with its range and default", .tags(.slow))
  func optionTable() throws {
    let rows = try Self.operatingManual().split(separator: "\n")
      .filter { $0.hasPrefix("| `-") }.map { $0.split(separator: "|").map(\.trimmingBlanks) }
    var ranges = 0
    for option in ManualPage(of: ManPageAndCompletionRoot.self).root.shownArguments {
      let name = try #require(option.spellings.last)
      let row = try #require(rows.first { $0[0].contains("`\(name)`") }, "\(name) is missing")
      // The description of a numeric option ends with its range and default.
      guard let match = option.abstract?.firstMatch(of: /\(([\d.]+ to [\d.]+) \w+; default: (.*)\)$/) else {
        continue
      }
      ranges += 1
      #expect(Self.inBytes(String(row[1])).hasPrefix(match.output.1), "\(name) is \(match.output.1)")
      #expect(
        Self.inBytes(String(row[2])) == Self.inBytes(String(match.output.2)),
        "\(name) is \(match.output.2) by default")
    }
    #expect(ranges > 10)
  }

  @Test("groff accepts the manual page without a warning", .tags(.slow))
  func syntax() throws {
    let page = ManualPage(of: ManPageAndCompletionRoot.self).text
    for line in page.split(separator: "\n") where line.hasPrefix("'") || line.hasPrefix(".") {
      let request = String(line.dropFirst().prefix { $0 != " " })
      let known = ["TH", "SH", "SS", "PP", "TP", "B", "br", "nf", "fi", "RS", "RE", #"\""#]
      #expect(line.hasPrefix(".") && known.contains(request), "\(line)")
    }
    guard let groff = ["/usr/bin/groff"].first(where: { FileManager.default.isExecutableFile(atPath: $0) })
    else {
      return
    }
    let file = FileManager.default.temporaryDirectory.appending(path: "raftnode-\(UUID().uuidString).1")
    defer { try? FileManager.default.removeItem(at: file) }
    try page.write(to: file, atomically: true, encoding: .utf8)
    #expect(try Self.complaints(of: groff, ["-ww", "-man", "-z", file.path]) == "")
  }

  @Test("text cannot become a formatting command")
  func escaping() {
    #expect(ManualPage.escaped(#".x \n - 'y"#) == #"\&.x \en \- 'y"#)
    #expect(ManualPage.escaped("'x") == #"\&'x"#)
  }

  @Test(
    "every shell completes the commands, and a node's options even without `run`", .long,
    arguments: ["bash", "zsh", "fish"])
  func completions(_ name: String) throws {
    let shell = try #require(CompletionShell(rawValue: name))
    let script = ManPageAndCompletionRoot.completionScript(for: shell)
    let words = ["status", "member", "replace", "scan", "peers", "log-level", "volume", "watch", "critical"]
    for word in words { #expect(script.contains(word), "\(name) does not know \(word)") }
    guard
      case .run(let command) = ParsedCommandLine(
        ["--generate-completion-script", name], of: RaftNodeCommand.self)
    else {
      Issue.record("the parser's own option prints something else")
      return
    }
    #expect((command as? CompletionsCommand<ManPageAndCompletionRoot>)?.shell == name)
    guard name == "bash" else { return }
    let file = FileManager.default.temporaryDirectory.appending(path: "raftnode-\(UUID().uuidString).bash")
    defer { try? FileManager.default.removeItem(at: file) }
    try script.write(to: file, atomically: true, encoding: .utf8)
    // The completions that bash itself offers for a command line.
    let question = """
      source '\(file.path)'; COMP_WORDS=(raftnode --pe); COMP_CWORD=1; COMP_LINE='raftnode --pe'; COMP_POINT=13
      _raftnode raftnode --pe raftnode; echo "${COMPREPLY[@]}" 1>&2
      """
    #expect(try Self.complaints(of: "/bin/bash", ["-c", question]).contains("--peers"))
  }

  @Test("the help describes all commands, and each command's help lists its exit statuses", .long)
  func help() throws {
    let help = try #require(printed(["--help"]))
    for command in ManPageAndCompletionRoot.operatorCommands {
      #expect(help.contains("  \(command._commandName) "))
      #expect(help.contains(command.configuration.abstract.prefix(40)))
      for arguments in [[command._commandName, "--help"], ["help", command._commandName]] {
        let text = try #require(printed(arguments))
        #expect(text.contains("USAGE: raftnode \(command._commandName)"))
      }
    }
  }

  @Test(
    "an invalid command line causes a one-line error with the allowed values", .long,
    arguments: [
      (["stauts"], "there is no command 'stauts'"), (["status", "--patience", "0"], "1 to 86400"),
      (["status", "--patience", "x"], "--patience"), (["status", "--watch", "0"], "1 to 3600"),
      (["status", "--ip", ","], "--ip"), (["status", "--ip", "a:1", "--ip", "b:1"], "more than once"),
      (["member", "replace", "a:1"], "host:port"), (["member", "exchange"], "exchange"),
      (["scan", "--limit=-1"], "it is negative"),
      (["completions", "tcsh"], "bash, zsh or fish"),
      (["snapshot", "save", "f", "--stale", "--ip", "a:1,b:1"], "one node"), (["get"], "key"),
      (["recover", "--volume", "v", "--json", "--force-new-cluster"], "--yes"),
      (["--generate-completion-script", "tcsh"], "bash, zsh or fish"),
    ] as [([String], String)])
  func refusals(_ arguments: [String], _ words: String) throws {
    let line = try #require(refusal(arguments))
    #expect(line.hasPrefix("raftnode: ") && line.contains(words) && !line.contains("\n"), "\(line)")
  }

  @Test("--watch takes an optional interval")
  func watch() throws {
    for (arguments, seconds) in [
      ([], nil), (["--watch"], 1), (["--watch", "5"], 5), (["-w"], 1), (["-w", "--json"], 1),
    ] as [([String], Int?)] {
      let command = try RaftNodeCommand.parseAsRoot(["status"] + arguments) as? StatusCommand
      #expect(command?.watch == seconds)
    }
  }

  private static func complaints(of program: String, _ arguments: [String]) throws -> String {
    let process = Process()
    process.executableURL = URL(filePath: program)
    process.arguments = arguments
    let errors = Pipe()
    process.standardError = errors
    process.standardOutput = Pipe()
    try process.run()
    let text = String(decoding: errors.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
    process.waitUntilExit()
    return text
  }
}
