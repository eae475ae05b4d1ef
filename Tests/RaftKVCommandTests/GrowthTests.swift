import Foundation
import RaftCore
import RaftTestSupport
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("The growth of each command's charge with the data that it doesn't return")
struct GrowthTests {
  private enum Growth: String {
    case constant, logarithmic, linear

    /// Returns the highest charge beside `factor` times as much data.
    func limit(from units: Int, factor: Int) -> Int {
      switch self {
      // Names get longer, and random choices differ.
      case .constant: units * 3 / 2
      case .logarithmic: 2 * units
      // Sorting adds a logarithm.
      case .linear: 2 * units * factor
      }
    }
  }

  private static func requests() -> [(line: String, growth: Growth)] {
    let tables: [(String, Growth)] = [
      (GrowthRequests.constant, .constant), (GrowthRequests.logarithmic, .logarithmic),
      (GrowthRequests.linear, .linear),
    ]
    return tables.flatMap { table, growth in GrowthRequests.lines(of: table).map { ($0, growth) } }
  }

  private static func data(size: Int) -> Keyspace {
    let bench = CommandBench()
    for line in GrowthRequests.data(size: size) {
      if case .error(let text) = bench.run(line) { Issue.record("\(text)") }
    }
    return bench.keyspace
  }

  /// Returns the charge of each request. All start from the same data.
  private static func charges(size: Int) -> [Int] {
    let data = data(size: size)
    func run(_ words: [Bytes]) -> (reply: Reply, units: Int) {
      var copy = data
      copy.meter = WorkMeter(ClusterSettings())
      let reply = CommandInterpreter.execute(Words(words), namespace: MachineLog.namespace, on: &copy)
      return (reply, copy.meter.units)
    }
    let dump: Bytes =
      if case .bulk(let bytes) = run([Bytes("dump".utf8), Bytes("few".utf8)]).reply { bytes } else { [] }
    return requests().map { request in
      let line = request.line.replacing("$mid", with: "\(size / 2)").replacing("$end", with: "\(size)")
      let (reply, units) = run(line.split(separator: " ").map { $0 == "$dump" ? dump : Bytes($0.utf8) })
      if case .error(let text) = reply { Issue.record("\(line): \(text)") }
      return units
    }
  }

  @Test("is judged for every command on data, and for each subcommand that takes a key")
  func coverage() {
    let missing = GrowthRequests.commands(missingIn: Self.requests().map(\.line))
    // Without a policy that counts uses, this one only fails.
    #expect(missing == ["object|freq"], "add a request to GrowthRequests")
  }

  /// A scan of the default size already exceeds the limits. `GROWTH_SIZE=100000` also shows flatter growth, and prints
  /// the charges.
  @Test("is no faster than Redis documents", .long)
  func growth() {
    let chosen = ProcessInfo.processInfo.environment["GROWTH_SIZE"].flatMap { Int($0) }
    let factor = max((chosen ?? 6_000) / 1_000, 1)
    let (small, large) = (Self.charges(size: 1_000), Self.charges(size: 1_000 * factor))
    for (place, request) in Self.requests().enumerated() {
      let report = "\(request.line): from \(small[place]) to \(large[place]) units"
      if chosen != nil { print(report) }
      if large[place] > request.growth.limit(from: small[place], factor: factor) {
        Issue.record("\(report), which isn't \(request.growth.rawValue)")
      }
    }
  }
}
