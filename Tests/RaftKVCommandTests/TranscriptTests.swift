import Foundation
import RaftCore
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

/// A case of a file in `Transcripts`: a title, and indented lines that run on an empty store.
///
/// | line | meaning |
/// |---|---|
/// | `REQUEST => REPLY` | the request, quoted as for `redis-cli`, gets exactly this reply |
/// | `REQUEST` | the request gets no error |
/// | `wait MILLISECONDS`, `use NAMESPACE`, `level NUMBER` | the next requests run later, elsewhere, or at this feature level |
struct Transcript: Sendable, CustomTestStringConvertible {
  let file: URL
  let title: String
  var lines: [(number: Int, text: String)] = []

  var testDescription: String { "\(file.lastPathComponent): \(title)" }

  static func all() throws -> [Transcript] {
    let folder = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "Transcripts")
    return try FileManager.default.contentsOfDirectory(atPath: folder.path).sorted().flatMap { name in
      let file = folder.appending(path: name)
      return cases(in: try String(contentsOf: file, encoding: .utf8), of: file)
    }
  }

  static func cases(in text: String, of file: URL) -> [Transcript] {
    var cases: [Transcript] = []
    let lines = text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
    for (number, line) in zip(1..., lines) {
      let text = String(line.drop(while: \.isWhitespace))
      if text.isEmpty || text.hasPrefix("#") { continue }
      if line.first?.isWhitespace == true, !cases.isEmpty {
        cases[cases.count - 1].lines.append((number, text))
      } else {
        cases.append(Transcript(file: file, title: text))
      }
    }
    return cases
  }

  /// Runs the lines, and returns what is wrong with them.
  func faults() -> [(line: Int, text: String)] {
    guard lines.contains(where: { $0.text.contains(" => ") }) else {
      return [(lines.first?.number ?? 1, "'\(title)' expects no reply")]
    }
    let bench = CommandBench()
    return lines.compactMap { line in Self.fault(of: line.text, on: bench).map { (line.number, $0) } }
  }

  private static func fault(of line: String, on bench: CommandBench) -> String? {
    let halves = line.split(separator: " => ", maxSplits: 1)
    guard let words = InlineCommandParser.split(Bytes(halves[0].utf8)[...]) else {
      return "\(halves[0]) has unbalanced quotes"
    }
    let argument = words.count == 2 && halves.count == 1 ? String(decoding: words[1], as: UTF8.self) : nil
    if line.hasPrefix("wait "), let milliseconds = argument.flatMap(UInt64.init) {
      bench.wait(milliseconds)
    } else if line.hasPrefix("level "), let level = argument.flatMap(UInt8.init) {
      bench.use(level: level)
    } else if line.hasPrefix("use "), argument != nil {
      bench.namespace = words[1]
    } else {
      let reply = bench.run(words)
      let isError = if case .error = reply { true } else { false }
      let isRight = halves.count == 2 ? reply.text == halves[1] : !isError
      if !isRight { return "\(halves[0]) => \(reply.text)" }
    }
    return nil
  }
}

extension Reply {
  /// The reply in a transcript. Each kind has its own form.
  fileprivate var text: String {
    func list(_ items: [Reply]) -> String { items.map(\.text).joined(separator: ", ") }
    func list(_ pairs: [Pair]) -> String {
      pairs.map { "\($0.key.text): \($0.value.text)" }.joined(separator: ", ")
    }
    func quoted(_ bytes: Bytes) -> String {
      let plain = (0x20..<0x7F).filter { $0 != UInt8(ascii: "\"") && $0 != UInt8(ascii: "\\") }
      let parts = bytes.map {
        plain.contains($0) ? String(Unicode.Scalar($0)) : String(format: "\\x%02x", $0)
      }
      return "\"\(parts.joined())\""
    }
    return switch self {
    case .null: "nil"
    case .nullArray: "nil[]"
    case .status(let text): "+\(text)"
    case .error(let text): "-\(text)"
    case .integer(let number): "\(number)"
    case .double(let number): "double(\(number))"
    case .boolean(let value): "\(value)"
    case .bulk(let bytes): quoted(bytes)
    case .verbatim(let format, let bytes): "\(format)(\(quoted(bytes)))"
    case .array(let items): "[\(list(items))]"
    case .set(let items): "set(\(list(items)))"
    case .map(let pairs): "{\(list(pairs))}"
    case .pairs(let pairs): "pairs(\(list(pairs)))"
    case .streams(let pairs): "streams(\(list(pairs)))"
    }
  }
}

@Suite("Transcripts of requests and replies")
struct TranscriptTests {
  @Test("each request gets its reply", arguments: try Transcript.all())
  func replies(_ transcript: Transcript) {
    let path = transcript.file.path
    for (line, text) in transcript.faults() {
      let fileID = "Transcripts/\(transcript.file.lastPathComponent)"
      Issue.record(
        "\(text)", sourceLocation: SourceLocation(fileID: fileID, filePath: path, line: line, column: 1))
    }
  }

  @Test("a wrong reply, an error, a broken line and a case without a reply are faults")
  func faults() {
    let text = """
      wrong
        SET k 1
        GET k => "1"
        GET k => 1
        LPUSH k a
        wait soon
        GET "k => nil

      idle
        SET k 1
      """
    let cases = Transcript.cases(in: text, of: URL(filePath: "example.txt"))
    #expect(cases.map { $0.faults().map(\.line) } == [[4, 5, 6, 7], [10]])
  }
}
