import RaftCore
import RaftStateMachine
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("The room of an owner's scripts")
struct ScriptRoomTests {
  private let limit = 400_000
  private let full = Reply.error(CommandError.full(namespace: Bytes("shop".utf8)).text)

  private func shop(level: UInt8 = FeatureLevel.highest) throws -> MachineLog {
    var log = MachineLog(level: level)
    try log.addOwner(of: "shop")
    log.configure("shop", "maxmemory=\(limit)")
    return log
  }

  private func script(_ number: Int, bytes: Int = 30_000) -> String {
    "return \(number) --" + String(repeating: "x", count: bytes)
  }

  private func size(in log: MachineLog) -> Int { log.record("shop")?.usage.bytes ?? 0 }

  /// Returns the bytes that the store has for the scripts.
  private func stored(in log: MachineLog) -> Int {
    let range = KeyLayout.range(of: Bytes("shop".utf8), in: .namespaceCode)
    var bytes = 0
    log.machine.keyspace.backend.scan(from: range.lower, to: range.upper) { key, value in
      bytes += key.count + value.count
      return true
    }
    return bytes
  }

  @Test("scripts count, and stay within the limit, however they arrive")
  func counting() throws {
    var log = try shop()
    var peak = 0
    for number in 0..<60 {
      let text = script(number % 7 == 0 ? number - 2 : number)
      let reply = log.run(number % 2 == 0 ? ["SCRIPT", "LOAD", text] : ["EVAL", text, "0"], as: "shop")
      if case .error(let text) = reply { Issue.record("\(text)") }
      #expect(size(in: log) <= limit && abs(size(in: log) - stored(in: log)) < 500)
      peak = max(peak, size(in: log))
    }
    #expect(peak > limit * 9 / 10)
    let before = size(in: log)
    log.run(["FLUSHALL"], as: "shop")
    #expect(before > 0 && size(in: log) == before)
    #expect(try log.restored().record("shop") == log.record("shop"))
    log.run(["SCRIPT", "FLUSH"], as: "shop")
    #expect(size(in: log) == 0 && stored(in: log) == 0)
  }

  @Test("scripts that only EVAL has brought leave most of the room to keys")
  func cached() throws {
    var log = try shop()
    for number in 0..<30 { log.run(["EVAL", script(number), "0"], as: "shop") }
    #expect((60_000...limit / 4).contains(size(in: log)))
  }

  @Test("a full namespace loads and runs a script that deletes", arguments: [false, true])
  func deleting(hasManyScripts: Bool) throws {
    var log = try shop()
    for number in 0..<(hasManyScripts ? 13 : 0) { log.run(["SCRIPT", "LOAD", script(number)], as: "shop") }
    #expect(log.run(["SET", "a", String(repeating: "v", count: limit)], as: "shop") == .ok)
    #expect(log.run(["SET", "b", "v"], as: "shop") == full)
    guard case .bulk(let digest) = log.run(["SCRIPT", "LOAD", "return redis.call('DEL', 'a')"], as: "shop")
    else {
      Issue.record("the script isn't loaded")
      return
    }
    #expect(log.run(["EVALSHA", String(decoding: digest, as: UTF8.self), "0"], as: "shop") == .integer(1))
    #expect(log.run(["SET", "b", "v"], as: "shop") == .ok)
  }

  @Test("a script beyond the room isn't stored, but runs")
  func tooLong() throws {
    var log = try shop()
    #expect(log.run(["SCRIPT", "LOAD", script(1, bytes: limit)], as: "shop") == full)
    #expect(log.run(["EVAL", script(1, bytes: limit), "0"], as: "shop") == .integer(1))
    #expect(stored(in: log) == 0)
  }

  @Test("the scripts of level 11 count from the next new one on")
  func upgrade() throws {
    var log = try shop(level: 11)
    for number in 0..<6 {
      log.run(number < 3 ? ["SCRIPT", "LOAD", script(number)] : ["EVAL", script(number), "0"], as: "shop")
    }
    #expect(size(in: log) == 0)
    log.level = 12
    log.run(["SCRIPT", "LOAD", "return 1"], as: "shop")
    #expect(size(in: log) > 180_000 && abs(size(in: log) - stored(in: log)) < 500)
  }
}
