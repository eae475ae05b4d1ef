import RaftCore
import RaftScript
import RaftTestSupport
import Testing

@Suite("A run that is used again")
struct ReuseTests {
  /// Scripts that leave something behind, or that would show it.
  private static let scripts = [
    "return tostring({}) .. tostring(function() end)", "return math.random(1e9)", "math.randomseed(5)",
    "cjson.encode_number_precision(3)", "return cjson.encode(1 / 3)", "\n\nreturn ('x'):rep()", "return",
    "for i = 1, 40 do setmetatable({1, 2, x = 3}, {__index = function() return 7 end}) end",
    "local t = {} return tostring(t.x) .. tostring(t[1]) .. #t .. tostring(next(t))",
    "local t = {} for i = 1, 30 do t[('k'):rep(300) .. i] = i end for k in pairs(t) do t[k] = nil end",
    "local t = {} for i = 1, 12 do t['k' .. i] = i end return tostring(t[('k'):rep(300) .. 1]) .. t.k9",
    "local t = {} t[2] = 2 t[1] = 1 return #t", "local t = {y = 1, x = 2} return t.x .. next(t)",
    "local function f(n) local a, b, c, d, e, g, h, i, j = 1 return n > 0 and f(n - 1) + a or 0 end return f(120)",
    "local a, b, c return tostring(a) .. tostring(c) .. select('#', ...)", "return GIVEN",
    "pcall(table.sort, {1, 2, 3}, function() error({}) end) error('late', 2)",
  ]

  private func outcome(of script: LuaScript, in run: LuaRun, isGiven: Bool, bytes: Int?) -> String {
    if isGiven { run.define(Bytes("GIVEN".utf8), as: .number(1)) }
    if let bytes { (run.bytesLeft, run.limitsLists) = (bytes, true) }
    var value = LuaValue.null
    do throws(LuaError) { value = try run.execute(script) } catch {
      if case .thrown(let thrown) = error { value = thrown }
    }
    let text = value.bytes.map { String(decoding: $0, as: UTF8.self) } ?? value.typeName
    return "\(text), line \(run.line), \(run.unitsLeft) units, \(run.bytesLeft) bytes"
  }

  @Test(
    "has the results and charges of a new one, however the last one ended", .tags(.slow),
    arguments: LuaLibrary.BehaviorVersion.allCases)
  func likeNew(_ edition: LuaLibrary.BehaviorVersion) throws {
    let library = LuaLibrary(edition)
    let compiled = try Self.scripts.map { try LuaScript(Bytes($0.utf8), edition) }
    let used = LuaRun(library, units: 0, seed: 0)
    var random = RandomSource(seed: 1)
    for seed in 0..<UInt64(1_500) {
      let choice = Int.random(in: compiled.indices, using: &random)
      let units = seed % 4 == 0 ? Int.random(in: 0...200_000, using: &random) : 1 << 27
      let bytes: Int? = seed % 5 == 0 ? Int.random(in: 0...4_000, using: &random) : nil
      used.clear()
      used.restart(units: units, seed: seed)
      let outcomes = [used, LuaRun(library, units: units, seed: seed)].map {
        outcome(of: compiled[choice], in: $0, isGiven: seed % 3 == 0, bytes: bytes)
      }
      try #require(outcomes[0] == outcomes[1], "\(Self.scripts[choice])")
    }
  }

  @Test("holds neither its host nor its values in between")
  func releases() throws {
    var (host, given) = (LuaTable(), LuaTable())
    let run = LuaRun(LuaLibrary(), units: 1 << 20, seed: 0, host: host)
    run.define(Bytes("GIVEN".utf8), as: .table(given))
    let text = "local a, b = GIVEN, GIVEN local t = {a, x = a} local function f() return f, b end type(a)"
    _ = try run.execute(try LuaScript(Bytes(text.utf8)))
    run.clear()
    let areReleased = [isKnownUniquelyReferenced(&host), isKnownUniquelyReferenced(&given)]
    withExtendedLifetime(run) {}
    #expect(areReleased == [true, true])
  }
}
