import ArgumentParser
import RaftTestSupport
import Testing

@testable import RaftOperator
@testable import raftnode

@Suite("The command line teaches itself")
struct CommandHelpTests {
  /// The commands that have no subcommands, with their names.
  private static func leaves(of commands: [any ParsableCommand.Type], after names: [String] = [])
    -> [(names: [String], type: any ParsableCommand.Type)]
  {
    commands.flatMap { command in
      let (names, subcommands) = (names + [command._commandName], command.configuration.subcommands)
      return subcommands.isEmpty ? [(names, command)] : leaves(of: subcommands, after: names)
    }
  }

  @Test("each command has an example, and each example parses", .tags(.slow))
  func examples() {
    var count = 0
    for (names, type) in Self.leaves(of: ManPageAndCompletionRoot.operatorCommands) {
      let examples = CommandExamples.of(names)
      #expect(!examples.isEmpty, "CommandExamples lacks \(names)")
      count += examples.count
      for example in examples {
        let words = example.matches(of: /'([^']*)'|\S+/).map { String($0.1 ?? $0.0) }.prefix {
          !["<", ">", "|"].contains($0)
        }
        #expect(throws: Never.self, "\(example)") {
          _ = try type.parse(Array(words.dropFirst(names.count + 1)))
        }
      }
    }
    #expect(count == CommandExamples.of([]).count, "an example is of no command")
  }

  @Test("the help of a command ends with its examples")
  func shownExamples() {
    #expect(
      printed(["member", "add", "--help"])?.hasSuffix("\n\nEXAMPLES:\n  raftnode member add 10.0.0.4:5000")
        == true)
    #expect(printed(["help", "member"])?.contains("\n  raftnode member remove ") == true)
  }

  @Test("the first help has the commands by task, and only the options of a first start", .tags(.slow))
  func overview() throws {
    let text = try #require(printed(["--help"]))
    let lines = text.split(separator: "\n", omittingEmptySubsequences: false)
    #expect(lines.count <= 70 && lines.allSatisfy { $0.count <= 100 })
    #expect(text.contains("USE KEYS:\n  get ") && text.contains("--peers") && !text.contains("--hold-level"))
    #expect(printed(["--ip", "h:1", "-h"]) == text)
  }

  @Test("each option of a node has one topic", .tags(.slow))
  func topics() {
    let page = ManualPage(of: ManPageAndCompletionRoot.self)
    let named = ManPageAndCompletionRoot.optionTopics.flatMap { $0.value.split(separator: " ") }
    #expect(
      page.optionsByTopic.last?.options.compactMap(\.spellings.last).sorted() == ["--help", "--version"])
    #expect(named.count + 2 == page.root.shownArguments.count)
  }

  @Test(
    "a mistyped command gets the nearest name",
    arguments: [
      ("stauts", "did you mean 'status'?"), ("Backup", "did you mean 'backup'?"),
      ("del x", "did you mean 'delete'?"),
      ("member ad a:1", "did you mean 'member add'?"), ("restore f", "did you mean 'snapshot restore'?"),
      ("site fallover west", "did you mean 'site failover'?"), ("help stauts", "did you mean 'status'?"),
      ("crash xyzzy", "the commands are skip, retry, dismiss"),
    ])
  func mistakes(_ line: String, _ advice: String) {
    #expect(refusal(line.split(separator: " ").map(String.init))?.contains(advice) == true)
  }
}
