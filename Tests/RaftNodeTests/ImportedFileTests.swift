import RaftCore
import RaftKV
import RaftKVExport
import RaftStore
import RaftTestSupport
import Testing

@testable import RaftImport

@Suite("Files that are imported")
struct ImportedFileTests {
  /// An append-only file of random commands.
  private struct Log {
    var bytes = Bytes()
    var commands: [(words: [Bytes], end: Int)] = []
    /// The counts and lengths, with their digits and the start of their command.
    var numbers: [(value: Int, digits: Range<Int>, command: Int)] = []

    init(_ commands: [[Bytes]]) {
      for words in commands {
        let start = bytes.count
        add("*", words.count, in: start)
        for word in words {
          add("$", word.count, in: start)
          bytes += word + [13, 10]
        }
        self.commands.append((words, bytes.count))
      }
    }

    init(count: Int, _ random: inout RandomSource) {
      let letters = Bytes("ab1*$#\r\n\0".utf8)
      func word() -> Bytes {
        (0..<random.next() % 12).compactMap { _ in letters.randomElement(using: &random) }
      }
      self.init((0..<count).map { [Bytes("RPUSH".utf8)] + (0..<2 + $0 % 3).map { _ in word() } })
    }

    private mutating func add(_ mark: String, _ value: Int, in command: Int) {
      let start = bytes.count + 1
      bytes += "\(mark)\(value)\r\n".utf8
      numbers.append((value, start..<bytes.count - 2, command))
    }
  }

  private func read(_ bytes: Bytes, chunkBytes: Int = 64) throws -> (commands: [[Bytes]], cutBytes: UInt64?) {
    var file = try AOFFile(InputFile(name: "log") { Bytes(bytes.dropFirst(Int($0)).prefix(chunkBytes)) })
    var commands: [[Bytes]] = []
    try file?.read(progress: { _ in }, { commands.append($0.words) })
    return (commands, file?.cutBytes)
  }

  private func refusal(of bytes: Bytes) -> String {
    do { return "read \(try read(bytes).commands.count) commands" } catch { return "\(error)" }
  }

  @Test("a file that is cut at any byte gives its whole commands", arguments: 1...4 as ClosedRange<UInt64>)
  func cut(seed: UInt64) throws {
    var random = RandomSource(seed: seed)
    let log = Log(count: 5, &random)
    for end in 1...log.bytes.count {
      let found = try read(Bytes(log.bytes[..<end]), chunkBytes: Int.random(in: 1...40, using: &random))
      let whole = log.commands.filter { $0.end <= end }
      #expect(found.commands == whole.map(\.words))
      #expect(found.cutBytes == UInt64(end - (whole.last?.end ?? 0)))
    }
  }

  @Test(
    "any wrong count or length is refused with its position", .tags(.slow),
    arguments: 1...10 as ClosedRange<UInt64>)
  func wrongNumber(seed: UInt64) throws {
    var random = RandomSource(seed: seed)
    let log = Log(count: 8, &random)
    for (value, digits, command) in log.numbers where command < log.commands[6].end {
      let isLength = log.bytes[digits.lowerBound - 1] == UInt8(ascii: "$")
      let rest = log.bytes[(digits.upperBound + 2)...]
      let drawn = [20, 400, 100_000].map { Int.random(in: 0...$0, using: &random) }
      for wrong in drawn + [-1, value - 1, value + 1, rest.count - 1, rest.count, 300 << 20, .max]
      where wrong != value {
        // A length that ends at another line break may describe a valid file.
        if isLength, wrong >= 0, rest.dropFirst(wrong).starts(with: [13, 10]) { continue }
        var bytes = log.bytes
        bytes.replaceSubrange(digits, with: "\(wrong)".utf8)
        let text = refusal(of: bytes)
        let position = try #require(
          text.firstMatch(of: /damaged.* at byte (\d+)/).flatMap { Int($0.1) }, "\(wrong): \(text)")
        let end = try #require(log.commands.first { $0.end > command }).end
        #expect((command..<end).contains(position), "\(wrong) for \(value): \(text)")
      }
    }
  }

  @Test("a wrong length is also found in a file that is cut")
  func wrongAndCut() {
    var random = RandomSource(seed: 1)
    var log = Log(count: 50, &random)
    log.bytes.replaceSubrange(log.numbers[7].digits, with: "99999".utf8)
    #expect(refusal(of: log.bytes.dropLast(3)).contains("at byte \(log.commands[0].end) "))
  }

  @Test("a cut value may contain some commands")
  func commandsInValue() throws {
    let plain = [Bytes](command: "SET a 1")
    let log = Log([plain, [Bytes](command: "SET b") + [Log([plain, plain, plain]).bytes]])
    #expect(try read(log.bytes.dropLast(7)).commands == [plain])
  }

  @Test("a temporary file leaves room on its disk", arguments: [(16, 12), (4, 2)] as [(UInt64, UInt64)])
  func scratchFile(freeMebibytes: UInt64, taken: UInt64) throws {
    var free = freeMebibytes << 20
    let file = try ScratchFile { _ in (free, 16 << 20) }
    let error = #expect(throws: StoppedNodeDirectoryError.self) {
      while free > 0 {
        try file.append(ArraySlice(repeating: 0, count: 1 << 20))
        free -= 1 << 20
      }
    }
    #expect(error.map { "\($0)" }?.contains("after \(taken) MiB, its disk is almost full") == true)
  }
}
