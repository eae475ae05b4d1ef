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
    guard !["y", "yes"].contains(TextFile.trimmed(readLine() ?? "").lowercased()) else { return }
    StandardError.write("raftnode: nothing was changed")
    throw ExitCode(ExitStatus.negative.rawValue)
  }
}
