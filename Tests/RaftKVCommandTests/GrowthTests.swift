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
    var requests: [(line: String, growth: Growth)] = []
    for (table, growth) in tables {
      for line in table.split(whereSeparator: { $0 == ";" || $0 == "\n" }) {
        let words = line.split(separator: " ")
        for name in words[0].split(separator: "|") {
          requests.append((([name] + words.dropFirst()).joined(separator: " "), growth))
        }
      }
    }
    return requests
  }

  private static func data(size: Int) -> Keyspace {
    let bench = CommandBench()
    func run(_ line: String) { if case .error(let text) = bench.run(line) { Issue.record("\(text)") } }
    for group in ["g", "other"] { run("XGROUP CREATE stream \(group) 0 MKSTREAM") }
    // A thousand short elements would still be packed, and both sizes must have the same form.
    run("RPUSH list " + String(repeating: "x", count: PackedSmallCollection.listBytesMax))
    for first in stride(from: 1, through: size, by: 500) {
      func each(_ words: (Int) -> String) -> String {
        (first..<first + 500).map(words).joined(separator: " ")
      }
      let (singles, pairs) = (each { "\($0)" }, each { "\($0) \($0)" })
      for start in ["HSET hash", "HSET fields", "ZADD zset"] { run("\(start) \(pairs)") }
      for start in ["SADD set", "RPUSH list", "HEXPIRE fields 900 FIELDS 500"] { run("\(start) \(singles)") }
      run("MSET " + each { "key:\($0) 1" })
      run("ZADD words " + each { "0 \($0)" })
      run("ZADD places " + each { "\($0 << 32) \($0)" })
      for id in first..<first + 500 { run("XADD stream \(id) f v") }
      run("XREADGROUP GROUP g dead COUNT \(first == 1 ? 498 : 500) STREAMS stream >")
    }
    run("LPOP list")
    run(#"JSON.SET doc $ {"a":[1],"n":1,"s":""}"#)
    for line in ["SADD few 1 a", "ZADD zfew 1 1 2 a", "RPUSH lfew a", "BF.ADD bloom a"] { run(line) }
    for line in ["XGROUP CREATECONSUMER stream g live", "SCRIPT LOAD return(1)"] { run(line) }
    run(
      "FUNCTION LOAD #!lua\tname=l\n"
        + "redis.register_function{function_name='f',callback=function()end,flags={'no-writes'}}")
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
    let starts = Self.requests().map { $0.line.split(separator: " ").prefix(2) }
    let tried = Set(starts.flatMap { [String($0[0]), $0.joined(separator: "|")] })
    let commands = CommandTable.all.filter { !$0.isConnection }
    let parts = commands.flatMap(\.subcommands).filter { $0.keys.first > 0 }
    let missing = (commands + parts).map(\.name).filter { !tried.contains($0) }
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
