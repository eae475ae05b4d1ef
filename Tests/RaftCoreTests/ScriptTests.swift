import Foundation
import Testing

/// A text file below `Scripts`. It contains comments and commands, which start with `> `, and each command is
/// followed by its output.
struct Script: Sendable, CustomTestStringConvertible {
  static let folder = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "Scripts")

  /// The path below the directory.
  let path: String
  let text: String

  var testDescription: String { path }
  var file: URL { Self.folder.appending(path: path) }

  static let all: [Script] = {
    let names = FileManager.default.enumerator(atPath: folder.path)?.allObjects ?? []
    return names.compactMap { $0 as? String }.filter { $0.hasSuffix(".txt") }.sorted().map { path in
      let text = (try? String(contentsOf: folder.appending(path: path), encoding: .utf8)) ?? ""
      return Script(path: path, text: text)
    }
  }()

  /// The text of a script after a new run, and the failures during that run.
  struct Replay {
    var text = ""
    var failures: [String] = []
    var expectationCount = 0
  }

  func replay() throws -> Replay {
    var interpreter = try ScriptInterpreter()
    var replay = Replay()
    for (offset, line) in lines.enumerated() {
      // All other lines are the old trace, which the new one replaces.
      guard line.isEmpty || line.hasPrefix("#") || line.hasPrefix("> ") else { continue }
      replay.text += line + "\n"
      guard line.hasPrefix("> ") else { continue }
      do {
        for said in try interpreter.perform(String(line.dropFirst(2))) { replay.text += said + "\n" }
      } catch {
        interpreter.failures.append("\(error)")
      }
      replay.failures += interpreter.failures.map { "\(path):\(offset + 1): \($0)" }
      interpreter.failures = []
    }
    replay.expectationCount = interpreter.expectationCount
    return replay
  }

  var lines: [String] {
    var lines = text.split(separator: "\n", omittingEmptySubsequences: false).map(String.init)
    if lines.last == "" { lines.removeLast() }
    return lines
  }

  /// The first difference between two texts, with the line before it.
  static func difference(_ expected: String, _ found: String) -> String {
    let expected = expected.split(separator: "\n", omittingEmptySubsequences: false)
    let found = found.split(separator: "\n", omittingEmptySubsequences: false)
    let same = zip(expected, found).prefix { $0 == $1 }.count
    func line(_ lines: [Substring]) -> String { same < lines.count ? String(lines[same]) : "the end" }
    return "line \(same + 1)\n  is due:   \(line(expected))\n  happened: \(line(found))"
  }
}

@Suite("Scripts: the behavior of a cluster, line by line")
struct ScriptTests {
  private static let isUpdating = ProcessInfo.processInfo.environment["UPDATE_SCRIPTS"] == "1"

  @Test("a run matches its script", arguments: Script.all)
  func replays(_ script: Script) throws {
    let replay = try script.replay()
    for failure in replay.failures { Issue.record(Comment(rawValue: failure)) }
    // An expected trace can easily be regenerated along with any errors in it, but an assertion can't.
    #expect(replay.expectationCount > 0, "\(script.path) has no line that begins with '> expect'")
    guard replay.text != script.text else { return }
    if Self.isUpdating {
      try replay.text.write(to: script.file, atomically: true, encoding: .utf8)
    } else {
      Issue.record("\(script.path) differs at \(Script.difference(script.text, replay.text))")
    }
  }

  @Test("there are scripts, and each starts with its subject", arguments: Script.all)
  func headings(_ script: Script) throws {
    let first = try #require(script.lines.first)
    #expect(
      first.contains(/^# (scenarios? \d+(, \d+)*|thesis §[\d.]+): \S/),
      "\(script.path) begins with '\(first)'")
    #expect(script.path.contains(/^[a-z]+\/[a-z0-9]+(-[a-z0-9]+){2,}\.txt$/), "\(script.path) is no sentence")
  }
}
