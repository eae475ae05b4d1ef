import RaftCore
import RaftScript
import RaftTestSupport
import Testing

private let library = LuaLibrary()

/// The result of a script, as `tostring` and `..` would show it, or the error that ends it.
private func result(of script: String, units: Int = 128 << 20, in library: LuaLibrary = library) -> String {
  do throws(LuaSyntaxError) {
    let script = try LuaScript(Bytes(script.utf8))
    let run = LuaRun(library, units: units, seed: 1)
    let arguments = LuaTable()
    (arguments[.number(1)], arguments[.number(2)]) = (.text("x"), .text("7"))
    run.define(Bytes("ARGV".utf8), as: .table(arguments))
    do throws(LuaError) {
      return show(try run.execute(script))
    } catch {
      return switch error {
      case .thrown(let value): "error: " + show(value)
      case .exhausted: "exhausted"
      }
    }
  } catch {
    return "syntax: " + error.text
  }
}

private func show(_ value: LuaValue) -> String {
  switch value {
  case .table(let table):
    "{"
      + table.pairs.map { key, value in
        if case .number = key { show(value) } else { show(key) + "=" + show(value) }
      }.joined(separator: ",") + "}"
  case .boolean(let value): "\(value)"
  case .null: "null"
  default: value.bytes.map { String(decoding: $0, as: UTF8.self) } ?? value.typeName
  }
}

@Suite("Scripts behave as in Lua 5.1")
struct LuaTests {
  @Test(
    "expressions",
    arguments: [
      ("1 + 2 * 3 ^ 2 / 3 - -4", "11"), ("2 ^ 3 ^ 2", "512"), ("-2 ^ 2", "-4"), ("7 % -3", "-2"),
      ("-7 % 3", "2"),
      ("'a' .. 1 .. 2", "a12"), ("'10' + 5", "15"), ("0x10 + '0x10'", "32"), ("1e3", "1000"), ("0.1", "0.1"),
      ("1e15", "1e+15"), ("100000000000000", "1e+14"), ("1/0", "inf"), ("not nil == true", "true"),
      ("1 < 2 and 'yes' or 'no'", "yes"), ("nil and 1 or 2", "2"), ("'a' < 'b'", "true"),
      ("#'abc' + #{1, 2}", "5"),
      ("(function(...) return select('#', ...) end)(1, nil, nil)", "3"), ("ARGV[2] + 1", "8"),
      ("1 == '1'", "false"),
      ("[[\nline]] .. [=[a]]b]=]", "linea]]b"), ("'\\65\\n\\''", "A\n'"),
      ("({10, 20, x = 5, [4] = 7}).x", "5"),
      ("#{n = 1, 1, 2, nil, 4}", "4"), ("('x'):rep(3):upper()", "XXX"), ("type(next)", "function"),
    ])
  func expressions(_ expression: String, _ expected: String) {
    #expect(result(of: "return \(expression)") == expected)
  }

  @Test(
    "statements",
    arguments: [
      ("local a, b = 1, 2 a, b = b, a return a .. b", "21"),
      ("local s = 0 for i = 10, 1, -3 do s = s + i end return s", "22"),
      ("local s = '' for k, v in pairs({5, 6, a = 1, b = 2}) do s = s .. k .. v end return s", "1526a1b2"),
      ("local s = 0 for i, v in ipairs({1, 2, nil, 4}) do s = s + v end return s", "3"),
      ("local n = 0 while true do n = n + 1 if n > 5 then break end end return n", "6"),
      ("local n = 0 repeat local done = n > 2 n = n + 1 until done return n", "4"),
      ("local function f(n) if n < 2 then return 1 end return n * f(n - 1) end return f(10)", "3628800"),
      (
        "local f = {} for i = 1, 3 do f[i] = function() i = i + 1 return i end end f[1]() return f[1]() + f[2]()",
        "6"
      ),
      (
        "local t = {n = 1} function t:add(k) self.n = self.n + k return self end return t:add(2):add(3).n",
        "6"
      ),
      ("local t = {1, 2, 3} for k in pairs(t) do t[k] = nil end return #t", "0"),
      ("local t = {} t[3] = 'c' t[2] = 'b' t[1] = 'a' return table.concat(t)", "abc"),
      ("local a <const> = 1", "syntax: user_script:1: unexpected symbol near '<'"),
      ("return 1 return 2", "syntax: user_script:1: '<eof>' expected near 'return'"),
      ("if true then", "syntax: user_script:1: 'end' expected near '<eof>'"),
      ("local x = \n nil\n return x.y", "error: user_script:3: attempt to index local 'x' (a nil value)"),
      ("return {} + 1", "error: user_script:1: attempt to perform arithmetic on a table value"),
      ("return 1 < 'a'", "error: user_script:1: attempt to compare number with string"),
      ("a = 1", "error: user_script:1: Attempt to modify a readonly table"),
      ("string.x = 1", "error: user_script:1: Attempt to modify a readonly table"),
      ("return a", "error: user_script:1: Script attempted to access nonexistent global variable 'a'"),
      ("local function f() error('no') end\nf()", "error: user_script:1: no"),
      ("local function f() error('no', 2) end\nf()", "error: user_script:2: no"),
      ("error({err = 'X'})", "error: {err=X}"),
      ("return {pcall(error, 'a', 0)}", "{false,a}"),
      (
        "return select(2, pcall(function() local t = nil; t() end))",
        "user_script:1: attempt to call local 't' (a nil value)"
      ),
      ("local ok, e = xpcall(function() error('x', 0) end, function(e) return e .. '!' end) return e", "x!"),
      ("local t = setmetatable({}, {__index = function(t, k) return k .. 1 end}) return t.a", "a1"),
      (
        "local m = {__add = function(a, b) return 5 end, __lt = function() return true end} local a, b = setmetatable({}, m), setmetatable({}, m) return (a + 1) .. tostring(a < b)",
        "5true"
      ),
      ("return tostring({})", "table: 0x00000001"),
      ("return loadstring('return 1 + 1')()", "2"),
    ])
  func statements(_ script: String, _ expected: String) { #expect(result(of: script) == expected) }

  @Test(
    "libraries",
    arguments: [
      ("string.find('hello world', 'o w')", "5"), ("('key=value'):match('(%w+)=(%w+)')", "key"),
      ("{('key=value'):match('(%w+)=(%w+)')}", "{key,value}"), ("{('abc'):find('b', 1, true)}", "{2,2}"),
      ("{('hello'):gsub('l', {l = 'L'})}", "{heLLo,2}"), ("(('abc'):gsub('%w', '%0%0'))", "aabbcc"),
      ("(('abc'):gsub('', '-'))", "-a-b-c-"), ("('  x '):match('^%s*(.-)%s*$')", "x"),
      ("('f(a(b)c)d'):match('%b()')", "(a(b)c)"),
      ("('THE (quick) fox'):find('%((%a+)%)')", "5"), ("('a,b,,c'):gsub(',', ';', 2)", "a;b;,c"),
      ("('x'):match('[^a-w]')", "x"), ("('a]b'):match('[]]')", "]"),
      ("('THE quick'):gsub('%f[%a]%a+', string.lower)", "the quick"),
      (
        "string.format('%5d|%-4s|%05.1f|%x|%q|%%', 42, 'ab', 3.14159, 255, 'a\"b')",
        "   42|ab  |003.1|ff|\"a\\\"b\"|%"
      ),
      ("('abc'):sub(-2)", "bc"), ("('abc'):sub(-9, -9)", ""), ("('abc'):byte(-1)", "99"),
      ("string.char(72, 105)", "Hi"),
      ("table.concat({1, 2, 3}, ', ')", "1, 2, 3"), ("tostring(1e100)", "1e+100"),
      ("tonumber('  12  ')", "12"),
      ("tonumber('ff', 16)", "255"), ("tostring(tonumber('1x'))", "nil"),
      ("math.floor(-1.5) .. math.ceil(1.2)", "-22"),
      ("math.max(1, 9, 3) .. math.min(4, 2)", "92"),
      ("string.format('%.12f', math.exp(1))", "2.718281828459"),
      ("string.format('%.12f', math.log(10))", "2.302585092994"),
      ("string.format('%.12f', math.sin(1) + math.cos(4))", "0.187827363944"),
      ("string.format('%.12f', math.atan2(1, -1))", "2.356194490192"), ("2 ^ 0.5 == math.sqrt(2)", "true"),
      ("10 ^ 15", "1e+15"),
      ("bit.band(0xFF, 0x0F) + bit.lshift(1, 4)", "31"), ("bit.tohex(bit.bnot(0))", "ffffffff"),
      ("bit.tobit(0xFFFFFFFF)", "-1"),
      ("cjson.encode({1, 'a/b', true, cjson.null})", "[1,\"a\\/b\",true,null]"),
      ("cjson.encode({a = {}})", "{\"a\":{}}"),
      ("cjson.decode('{\"a\":[1,2.5,{\"b\":null}],\"c\":\"\\\\u00e9\"}')", "{a={1,2.5,{b=null}},c=é}"),
      ("cjson.decode('[1,')", "error: user_script:1: Expected value but found T_END at character 4"),
      ("cmsgpack.unpack(cmsgpack.pack({1, -200, 'x', {a = 0.5}}))", "{1,-200,x,{a=0.5}}"),
      (
        "(cmsgpack.pack(0.1):gsub('.', function(c) return ('%02x'):format(c:byte()) end))",
        "cb3fb999999999999a"
      ),
      ("struct.unpack('>I2', struct.pack('>I2', 258))", "258"), ("struct.size('bi4d')", "13"),
      ("unpack({1, 2}, 2)", "2"),
    ])
  func libraries(_ expression: String, _ expected: String) {
    #expect(result(of: "return \(expression)") == expected)
  }

  @Test("sorting")
  func sorting() {
    #expect(result(of: "local t = {5, 2, 8, 1} table.sort(t) return t") == "{1,2,5,8}")
    #expect(
      result(of: "local t = {5, 2, 8, 1} table.sort(t, function(a, b) return a > b end) return t")
        == "{8,5,2,1}")
    #expect(result(of: "local t = {3, 1, 2} table.sort(t, function() return true end) return #t") == "3")
  }
}

/// Scripts that take the C implementation minutes or longer, most of them within a few instructions.
private let greedyScripts = [
  "local t = {[('x'):rep(1e5)] = 1} local l = {} for i = 1, 1e5 do l[i] = t end return cjson.encode(l)",
  "local s = ('a'):rep(1e6) local t = {} while true do t[#t + 1] = select(2, pcall(error, s)) end",
  "return string.find(('b'):rep(1e5), '[' .. ('a'):rep(1e5) .. ']')",
  "local p = ('a'):rep(1e6) while true do string.find('b', p) end",
  "while true do local x = " + String(repeating: "1,", count: 1_000) + "1 end",
  "return string.format('%q', ('\\0'):rep(1e7))", "return cjson.encode(('\\1'):rep(1e7))",
  "local s = (' '):rep(1e6) while true do pcall(cjson.decode, '[' .. s) end",
  "while true do local a, b, c = 1, 2, 3 local f = function() return a, b, c end end",
  "while true do end", "while true do pcall(function() while true do end end) end",
  "local a, b = ('\\0'):rep(5e6) .. 'a', ('\\0'):rep(5e6) .. 'b' while a < b do end",
  "return (('a'):rep(3e4)):find(('.-'):rep(4) .. 'b')", "local t = {} while true do t[#t + 1] = {} end",
  "local s = 'x' while true do s = s .. s end", "return ('x'):rep(1e12)", "return ('x'):rep(1e300)",
  "local t = {} for i = 1, 1e5 do t[i] = i end while true do table.insert(t, 1, 0) table.remove(t, 1) end",
  "local t = {} for i = 1, 1e5 do t['k' .. i] = i end for k in pairs(t) do t[k] = nil end while true do next(t) end",
  "local s = ('1'):rep(1e6) while true do local n = s + 1 end",
  "return ('a'):rep(1e6):find(('a'):rep(5e5) .. 'b', 1, true)",
  "local t = {} for i = 1, 1e5 do t[i] = ('a'):rep(1e3) .. i end while true do table.sort(t) end",
  "local function f() return pcall(f) end while true do f() end",
  "while true do loadstring(('-'):rep(1e5)) end",
]

@Suite("Every script ends soon")
struct ScriptBudgetTests {
  @Test("a greedy script is stopped", arguments: greedyScripts)
  func greedy(_ script: String) { #expect(result(of: script, units: 8 << 20) == "exhausted") }

  @Test(
    "excessive nesting is an error",
    arguments: [
      "local function f() return f() + 1 end return f()", "return " + String(repeating: "(", count: 5_000),
      "return " + String(repeating: "-", count: 5_000).split(by: 1).joined(separator: " ") + " 1",
      "return 1" + String(repeating: "+1", count: 5_000),
      "local t = {} return t" + String(repeating: ".a", count: 5_000),
      "local t = {} t.t = t return cjson.encode(t)", "return cjson.decode(('['):rep(1e5))",
      "return cmsgpack.unpack(('\\145'):rep(1e5))", "return ('a'):rep(500):match(('a?'):rep(500))",
    ])
  func deep(_ script: String) {
    let result = result(of: script)
    #expect(result.hasPrefix("error: ") || result.hasPrefix("syntax: "), "\(result.prefix(200))")
  }

  @Test(
    "extreme arguments get a result",
    arguments: [
      "string.format('%.-5s', 'abc')", "bit.tohex(1, -1e300)", "struct.unpack('b', 'a', -1e300)",
      "('a'):sub(-1e300, 1e300)",
      "('a'):byte(-1e300, 1e300)", "table.concat({1}, '', -1e300, 1e300)", "unpack({}, -1e300, 1e300)",
      "select(-1e300, 1)",
      "('a'):rep(-1e300)", "math.random(0)", "math.random(1e300)", "math.ldexp(1, 1e300)",
      "bit.lshift(1e300, -1e300)",
      "string.char(1e300)", "table.remove({1}, -1e300)", "table.insert({1}, 1e300, 1)", "tostring(0/0)",
      "cmsgpack.unpack_limit('a', 1e300, 1e300)",
      "struct.pack('i9', 1)", "struct.pack('c1e9', 'a')", "tonumber('1', 1e300)", "('a'):find('a', 1e300)",
    ])
  func extremes(_ expression: String) {
    #expect(result(of: "return tostring((\(expression)))") != "exhausted")
  }

  @Test("a script that declares many names, or nests functions deeply, is rejected quickly", .long)
  func manyNames() {
    let names = (0..<30_000).map { "a\($0)" }.joined(separator: ",")
    let uses = String(repeating: "x=a1 ", count: 30_000)
    #expect(result(of: "for \(names) in x do \(uses) end").hasPrefix("syntax: "))
    var text = "return 1"
    for _ in 0..<100 { text = "return (function() \(text) end).a.a.a" }
    #expect(result(of: text).hasPrefix("syntax: "))
  }

  @Test("work is charged even if an error ends it, or if it only passes results on")
  func hiddenWork() {
    let fields = String(repeating: "1,", count: 2_000)
    let failing = "local function f() return {\(fields) error()} end for i = 1, "
    #expect(result(of: failing + "50 do pcall(f) end", units: 8 << 20, in: LuaLibrary(.first)) == "exhausted")
    for script in [
      failing + "16 * 50 do pcall(f) end",
      "local function f(n) if n == 0 then return ('x'):rep(7e3):byte(1, -1) end return 1, f(n - 1) end f(90)",
    ] { #expect(result(of: script, units: 8 << 20) == "exhausted") }
    #expect(
      result(of: "string.format(('%.......%'):rep(2e4))", units: 8 << 20, in: LuaLibrary(.first))
        == "exhausted")
    #expect(result(of: "return struct.size('i' .. ('0'):rep(1e4) .. 1)").hasPrefix("error: "))
  }

  @Test("function statements count towards the depth of a script", arguments: ["local function", "function"])
  func functionDepth(statement: String) {
    let sum = String(repeating: "+1", count: 150)
    let inner = "\(statement) f() return 1\(sum) end"
    #expect(result(of: "return function() \(inner) end\(sum)").hasPrefix("syntax: "))
  }

  @Test("a long chain of objects is freed without a long chain of calls")
  func chain() {
    #expect(result(of: "local t for i = 1, 1e4 do t = {t} end return 1") == "1")
    #expect(
      result(of: "local f for i = 1, 5e3 do local g = f f = function() return g end end return 1") == "1")
  }

  @Test("random numbers are determined by the seed")
  func random() {
    let script = "return math.random() .. ' ' .. math.random(10) .. ' ' .. math.random(5, 6)"
    #expect(result(of: script) == result(of: script))
  }
}

extension String {
  fileprivate func split(by length: Int) -> [String] { map { String($0) } }
}

@Suite("The editions of Lua's library")
struct EditionTests {
  private static let first = LuaLibrary(.first)

  @Test(
    "the second has the results of Redis, and the first keeps its own",
    arguments: [
      ("string.format('%010d', 42)", "0000000042"), ("string.format('%016x', 2^63)", "8000000000000000"),
      ("math.floor(math.log10(1000))", "3"), ("4^1.5 == 8", "true"),
      ("math.pow(0.1, 255) == 1.0000000000000142e-255", "true"),
      ("math.tan(1e15) == -1.672414782127583", "true"), ("math.atan2(1/0, 1/0) == math.pi / 4", "true"),
      ("cmsgpack.unpack(cmsgpack.pack({10, nil, 30, name = 'n'})).name", "n"),
      ("tonumber('0xff', 16)", "255"),
      ("struct.pack('>L', 2^63 + 2^62):byte()", "192"), ("struct.size('!4 b i4')", "8"),
      ("math.mod(7, 4)", "3"),
      ("table.foreach({a = 1}, function(k) return k end)", "a"),
      ("getmetatable('').__index == string", "true"),
      (
        "(function() local function f(n) return n == 0 and 0 or 1 + f(n - 1) end return f(1000) end)()",
        "1000"
      ),
      ("cjson.encode_number_precision(3) and cjson.encode(1/3)", "0.333"),
      ("cjson.encode_sparse_array(true) and cjson.encode({[99] = 1})", #"{"99":1}"#),
      ("cjson.encode_invalid_numbers('null') and cjson.encode(1/0)", "null"),
    ])
  func results(_ expression: String, _ expected: String) {
    #expect(result(of: "return " + expression) == expected)
    #expect(result(of: "return " + expression, in: Self.first) != expected)
  }

  @Test("exact powers and their logarithms are exact")
  func exactness() {
    let script = """
      for n = -300, 300 do if math.log10(tonumber('1e' .. n)) ~= n then return 'log10 ' .. n end end
      for n = -300, 300 do if 10^n ~= tonumber('1e' .. n) then return '10^' .. n end end
      for n = 1, 300 do if (n * n)^1.5 ~= n * n * n or (n * n)^0.5 ~= n then return 'root ' .. n end end
      return 2^-1074 > 0 and 2^1023 < 1/0 and 2^1024 == 1/0 and (-2)^65 == -(2^65) and (-1)^(1/0) == 1
      """
    #expect(result(of: script) == "true")
  }

  @Test("no function of math traps")
  func extremes() {
    let script = """
      local values = {0, -0, 1, -1, 0.5, -2.5, 710, -746, 5e-324, 2^59, -2^60, 1.7e308, -1.7e308, 1/0, -1/0, 0/0}
      for name, f in pairs(math) do
        for _, x in ipairs(values) do
          pcall(f, x)
          if name == 'pow' or name == 'atan2' then for _, y in ipairs(values) do f(x, y) end end
        end
      end
      return 'done'
      """
    #expect(result(of: script) == "done")
  }

  @Test(
    "the deepest recursion fits its stacks",
    arguments: [
      "return f(f(f(f(f(f(f()))))))", "return (string.gsub('a', 'a', f))", "table.sort({1, 2}, f)",
      "for i = 1, 1 do local a = {{{f()}}} end",
    ])
  func recursion(_ body: String) {
    #expect(result(of: "local function f() \(body) end f()").hasSuffix("stack overflow"))
  }
}
