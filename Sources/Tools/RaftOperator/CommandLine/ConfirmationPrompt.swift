import ArgumentParser
import RaftProcess
import RaftSystem

/// The question before a command replaces or removes many keys.
package struct ConfirmationPrompt: ParsableArguments {
  @Flag(help: "Do not ask for confirmation. Without a terminal, the command never asks.") var yes = false

  package init() {}

  /// Whether a person can both see and answer the question. A script that captures the output often inherits the input.
  package var isNeeded: Bool { !yes && isatty(STDIN_FILENO) == 1 && isatty(STDERR_FILENO) == 1 }

  /// Says what would happen, and throws unless the answer is yes.
  package func ask(_ consequences: String) throws {
    let text = "\(consequences)\nContinue? [y/N] "
    _ = write(STDERR_FILENO, text, text.utf8.count)
    guard ["y", "yes"].contains(TextFile.trimmed(readLine() ?? "").lowercased()) else { throw Self.decline() }
  }

  /// Has a name typed before a step that can lose writes, and throws unless it is right. Without a terminal, it always throws.
  static func demand(_ name: String, isRight: (String) -> Bool) throws {
    guard isatty(STDIN_FILENO) == 1 else {
      throw UsageError("there is no terminal to ask for confirmation; to continue, add --yes")
    }
    print("type \(name) to continue: ", terminator: "")
    fflush(nil)
    guard let answer = readLine(), isRight(answer) else { throw decline() }
  }

  static func demand(site: String) throws {
    try demand("the name of the site") { TextFile.trimmed($0) == site }
  }

  private static func decline() -> ExitCode {
    StandardError.write("raftnode: nothing was changed")
    return ExitCode(ExitStatus.negative.rawValue)
  }
}
