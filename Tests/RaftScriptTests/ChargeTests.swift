import RaftCore
import RaftScript
import RaftTestSupport
import Testing

/// A script with its result and charges in the first edition, as recorded from an interpreter that walks the tree.
private struct Recorded: CustomTestStringConvertible {
  let script: String
  let result: String
  let units: Int
  let bytes: Int

  init(_ script: String, _ result: String, units: Int, bytes: Int) {
    (self.script, self.result, self.units, self.bytes) = (script, result, units, bytes)
  }

  var testDescription: String { script }
}

private let recorded = [
  Recorded(
    "local s = 0 for i = 1, 9 do if i % 2 == 0 and not (i > 6) then s = s + i ^ 2 else s = s - '1' end end return s",
    "50", units: 44_976, bytes: 0),
  Recorded(
    "local n = 0 while n < 3 or n == 5 do n = n + 1 end repeat local d = n > 5 n = n + 1 until d return -n",
    "-7", units: 22_400, bytes: 0),
  Recorded(
    "local a, b = 1, false a = b or a + 1 b = a and b return tostring(b) .. a .. 0.5",
    "false20.5", units: 16_082, bytes: 14),
  Recorded(
    "local t, a = {1, 2}, 1 t[a], a, t.x = 5, 2 return t[1] .. t[2] .. a",
    "522", units: 17_486, bytes: 451),
  Recorded(
    "local t = {x = 1, 7, [3] = 9, ('abc'):byte(1, -1)} t.x = t.x + #t t.x = nil t.x = 2 return t.x + t[3]",
    "11", units: 26_480, bytes: 704),
  Recorded(
    "local t = {} t[2] = 2 t[1] = 1 t[3] = 3 t[2] = nil t[3] = nil return #t",
    "1", units: 17_664, bytes: 576),
  Recorded(
    "local f = {} for i = 1, 3 do f[i] = function() i = i + 1 return i end end f[1]() return f[1]() + f[2]()",
    "6", units: 55_552, bytes: 640),
  Recorded(
    "local function f(a, b, ...) local c, d = ... return select('#', a, b, c, d, ...) end return f(1) .. f(1, 2, 3, 4, 5)",
    "47", units: 36_964, bytes: 2),
  Recorded(
    "local function f() return ('x'):rep(300):byte(1, -1) end local a, b = 0, f() return #{f()} + select('#', 1, f()) + b",
    "721", units: 277_076, bytes: 10_756),
  Recorded(
    "local s = '' for k, v in pairs({5, a = 'x', b = 2}) do for i, w in ipairs({k, v}) do s = s .. w end end return s",
    "15axb2", units: 132_490, bytes: 1_403),
  Recorded(
    "local s = 0 for a, b in function(n, i) if i < n then return i + 1 end end, 3, 0 do s = s + a if b then break end end return s",
    "6", units: 41_984, bytes: 0),
  Recorded(
    "local t = setmetatable({}, {__call = function(t, a, b) return a - b end}) return t(5, 3)",
    "2", units: 28_336, bytes: 576),
  Recorded(
    "local t = setmetatable({1, nil, 3}, {__newindex = function(t, k, v) rawset(t, k, -v) end}) t[1] = 1 t[2] = 2 t[4] = 4 return table.concat(t)",
    "1-23-4", units: 57_100, bytes: 870),
  Recorded(
    "local o = setmetatable({}, {__concat = function() return 'o' end, __index = {n = 1}}) return 'a' .. o.n .. o .. 'b' .. 2",
    "a1o", units: 39_834, bytes: 965),
  Recorded(
    "local a, b = {x = 1, y = 2}, {y = 3, x = 4} local s = 0 for i = 1, 2 do s = s * 10 + a.x + b.x a, b = b, a end return s",
    "55", units: 28_352, bytes: 768),
  Recorded(
    "return select(2, pcall(function() local t = {1, 2, error('no'), 4} return 1 + 1 end))",
    "user_script:1: no", units: 27_012, bytes: 34),
  Recorded(
    "local function f(n) return 1 + f(n + 1) end return select(2, pcall(f, 0))",
    "user_script:1: stack overflow", units: 1_452_672, bytes: 122),
  Recorded(
    "for i = 1, 2 do break end do break end return 1",
    "nil", units: 2_688, bytes: 0),
]

private let (first, second) = (LuaLibrary(.first), LuaLibrary(.second))

/// Runs a script. The result is nil if it exceeds a limit.
private func run(
  _ text: String, in library: LuaLibrary = first, units: Int = 128 << 20, bytes: Int = .max
) throws -> (result: String?, run: LuaRun) {
  let (script, run) = (try LuaScript(Bytes(text.utf8)), LuaRun(library, units: units, seed: 1))
  run.bytesLeft = bytes
  do throws(LuaError) {
    let value = try run.execute(script)
    return (value.bytes.map { String(decoding: $0, as: UTF8.self) } ?? value.typeName, run)
  } catch {
    guard case .exhausted = error else { throw error }
    return (nil, run)
  }
}

@Suite("Scripts in a log keep their charges")
struct ChargeTests {
  @Test("a script needs exactly its recorded units and bytes", arguments: recorded)
  private func exact(_ known: Recorded) throws {
    let whole = try run(known.script, units: known.units, bytes: known.bytes)
    #expect(whole.result == known.result)
    #expect(whole.run.unitsLeft == 0 && whole.run.bytesLeft == 0)
    #expect(try run(known.script, units: known.units - 1).result == nil)
    if known.bytes > 0 { #expect(try run(known.script, bytes: known.bytes - 1).run.bytesLeft < 0) }
  }

  @Test(
    "the second edition charges less for instructions, calls, shared variables and joining strings",
    arguments: [
      ("for i = 1, 100 do local a = i + 1 end", 154_368, 9_888), ("local function f() end f()", 8_320, 1_536),
      ("local a = 1 return function() return a end", 8_448, 1_160), ("return 'a' .. 'b' .. 1", 5_318, 1_390),
      ("return type(1)", 5_504, 4_432),
      ("return {1, 2, a = 3}", 6_024, 5_424), ("return '1' + '1'", 1_168, 1_112),
      ("return (-2) ^ 1e308", 1_792, 624),
      ("return setmetatable({}, {}) == {}", 15_488, 14_328),
    ])
  func discount(_ script: String, _ firstUnits: Int, _ secondUnits: Int) throws {
    let units = try [first, second].map { try 128 << 20 - run(script, in: $0).run.unitsLeft }
    #expect(units == [firstUnits, secondUnits])
  }

  @Test(
    "the current line is that of the last operation",
    arguments: [
      ("local a = 1\na = 2", 1), ("local a, b\na, b = 1, 2", 2), ("local a = 1\nlocal b = a\n+ 1", 3),
      ("local a = {x = 1}\nlocal b = a.x\nb = a.x", 3), ("local function f()\nreturn not 1 end\nf()", 2),
      ("for k in pairs({1}) do\nlocal a = k < 1 end", 1),
    ])
  func line(_ script: String, _ expected: Int) throws { #expect(try run(script).run.line == expected) }
}

@Suite("The registers of running functions")
struct RegisterTests {
  // With all registers of each call in the stack, the deepest call would need 600 MiB.
  @Test(
    "a recursion holds only the registers that it has paid for", .long, arguments: ["f(n - 1)", "o[n - 1]"])
  func unusedRegisters(_ call: String) throws {
    let script = """
      local o = {}
      local function f(n)
        if n < 0 then return {\(String(repeating: "n,", count: 40_000))} end
        return n > 0 and 1 + \(call) or 0
      end
      setmetatable(o, {__index = function(_, n) return f(n) end})
      return f(900)
      """
    #expect(try run(script, in: second).result == "900")
  }

  @Test("many results pass through many returns")
  func passedResults() throws {
    let script = """
      local function f(n) if n == 0 then return ('x'):rep(1e5):byte(1, -1) end return f(n - 1) end
      return #{f(1000)}
      """
    #expect(try run(script, in: second).result == "100000")
  }

  @Test(
    "values survive while a call moves the stack",
    arguments: [
      "o + 1", "-o", "o.x", "o .. 'y'", "o(1)", "o < o and 'x'", "(('a'):gsub('a', grow))",
      "select(2, pcall(grow))",
      "(function() for v in grow do return v end end)()", "(function(...) o.x = 1 return ... end)('x')",
    ])
  func growth(_ expression: String) throws {
    let script = """
      local function grow() return (select(-1, ('x'):rep(5e3):byte(1, -1))) and 'x' end
      local m = {}
      for _, name in ipairs({'add', 'unm', 'index', 'newindex', 'concat', 'call', 'lt'}) do m['__' .. name] = grow end
      local o, before = setmetatable({}, m), ('b'):rep(2)
      return table.concat({before .. 1, (\(expression)), before})
      """
    #expect(try run(script).result == "bb1xbb")
  }
}
