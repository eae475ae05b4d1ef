import Foundation
import RaftServer

/// Measures a ledger in a dictionary, in a table in memory, and in a table on RocksDB. It ends with status 1 if a table misses
/// a bound. The arguments are the numbers of accounts, or `keys` for a small ledger with three million idempotency keys.
@main
enum BenchTables {
  private enum Kind: String, CaseIterable { case dictionary, memory, database }

  private static let inMemoryMax = 1_000_000

  static func main() async throws {
    let arguments = Array(CommandLine.arguments.dropFirst())
    if arguments.count == 5, let kind = Kind(rawValue: arguments[1]), let accounts = Int(arguments[2]) {
      let store: ReplicaStore = kind == .database ? .database(arguments[3]) : .folder(arguments[3])
      func live<State: Ledger>(_: State.Type) async throws -> Figures {
        let run = LedgerRun<State>(accounts: accounts, store: store, keys: Int(arguments[4]) ?? 0)
        return try await arguments[0] == "fill" ? run.fill() : run.measure()
      }
      let figures = try await kind == .dictionary ? live(DictionaryLedger.self) : live(TableLedger.self)
      return FileHandle.standardOutput.write(try JSONEncoder().encode(figures))
    }
    let keys = arguments == ["keys"] ? 3_000_000 : 0
    let sizes =
      keys > 0
      ? [10_000] : arguments.isEmpty ? [100_000, 1_000_000, 10_000_000] : arguments.map { Int($0) ?? 0 }
    guard sizes.allSatisfy({ $0 >= LedgerRun<TableLedger>.busyAccounts }) else {
      print("usage: bench-tables [keys | ACCOUNTS...], with at least 10000 accounts")
      exit(64)
    }
    print(
      "| accounts | kept in | start, s | memory at the start / at most, MiB | stop, s | µs per transfer: 1 caller / 64 / 64 among all "
        + "| longest write, ms: idle / snapshot / check / view |\n|---|---|---|---|---|---|---|")
    fflush(nil)
    var (misses, dictionary) = ([String](), Figures?.none)
    for accounts in sizes {
      for kind in Kind.allCases where kind == .database || accounts <= inMemoryMax {
        let figures = try measure(kind, accounts: accounts, keys: keys)
        report(figures, of: kind, accounts: accounts)
        guard kind != .dictionary else {
          // The keys would take most of each figure that is compared.
          dictionary = keys == 0 ? figures : nil
          continue
        }
        misses += Self.misses(of: figures, kind, beside: dictionary).map { "\(accounts) in \(kind): \($0)" }
      }
    }
    for miss in misses { print("missed with \(miss)") }
    if !misses.isEmpty { exit(1) }
  }

  /// Fills a directory in one process, and measures in another, whose memory therefore begins with the start.
  private static func measure(_ kind: Kind, accounts: Int, keys: Int) throws -> Figures {
    let parent = "\(FileManager.default.currentDirectoryPath)/.build/tables-\(UUID())"
    try FileManager.default.createDirectory(atPath: parent, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(atPath: parent) }
    let lives = try ["fill", "measure"].map { step in
      let (process, output) = (Process(), Pipe())
      process.executableURL = Bundle.main.executableURL
      process.standardOutput = output
      process.arguments = [step, kind.rawValue, "\(accounts)", "\(parent)/replica", "\(keys)"]
      try process.run()
      defer { process.waitUntilExit() }
      return try JSONDecoder().decode(Figures.self, from: output.fileHandleForReading.readDataToEndOfFile())
    }
    var figures = lives[1]
    figures.peakMemory = max(figures.peakMemory, lives[0].peakMemory)
    return figures
  }

  private static func report(_ figures: Figures, of kind: Kind, accounts: Int) {
    func text(_ numbers: [Double], times factor: Double = 1, digits: Int) -> String {
      numbers.map { String(format: "%.\(digits)f", $0 * factor) }.joined(separator: " / ")
    }
    let cells = [
      "\(accounts)", kind.rawValue, text([figures.start], digits: 2),
      text([figures.startMemory, figures.peakMemory], digits: 0), text([figures.stop], digits: 2),
      text([figures.lone, figures.busy, figures.spread], times: 1e6, digits: 1),
      text(figures.waits, times: 1e3, digits: 0),
    ]
    FileHandle.standardOutput.write(Data("| \(cells.joined(separator: " | ")) |\n".utf8))
  }

  private static func misses(of figures: Figures, _ kind: Kind, beside dictionary: Figures?) -> [String] {
    var bounds: [(String, Double, Double)] = [
      ("the longest write, in s,", figures.waits.dropFirst().max() ?? 0, 0.05),
      ("the stop, in s,", figures.stop, 1),
    ]
    if kind == .database {
      bounds += [("the start, in s,", figures.start, 1), ("the memory, in MiB,", figures.peakMemory, 512)]
    }
    if let dictionary {
      var ratios: [(String, KeyPath<Figures, Double>, Double)] = [
        ("1 caller", \.lone, 1.5), ("64 callers", \.busy, 1.5),
      ]
      if kind == .memory {
        ratios += [
          ("64 callers among all accounts", \.spread, 1.5), ("the start", \.start, 1.0 / 3),
          ("the start's memory", \.startMemory, 0.5),
        ]
      }
      bounds += ratios.map { ("the ratio for \($0)", figures[keyPath: $1] / dictionary[keyPath: $1], $2) }
    }
    return bounds.filter { $1 > $2 }.map { "\($0) is " + String(format: "%.3f, above %.2f", $1, $2) }
  }
}
