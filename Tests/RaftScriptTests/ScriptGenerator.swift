import RaftCore
import RaftScript

/// Makes scripts that call the libraries with usual and unusual arguments, and runs them.
///
/// Their outcomes are recorded as digests, so no choice here may change.
struct ScriptGenerator {
  enum Family: CaseIterable {
    case formats, numbers, patterns, encodings, structs, tables, calls, math
  }

  private var random: RandomSource

  init(seed: UInt64) { random = RandomSource(seed: seed) }

  private mutating func below(_ bound: Int) -> Int { Int(random.next() % UInt64(bound)) }
  private mutating func one(of words: String) -> String {
    let choices = words.split(separator: "|", omittingEmptySubsequences: false)
    return String(choices[below(choices.count)])
  }
  private mutating func some(_ countMax: Int, by separator: String = "", _ make: (inout Self) -> String)
    -> String
  {
    (0..<below(countMax + 1)).map { _ in make(&self) }.joined(separator: separator)
  }
  private mutating func some(_ countMax: Int, of words: String) -> String {
    some(countMax) { $0.one(of: words) }
  }

  // MARK: - Values

  private mutating func number() -> String {
    switch below(6) {
    case 0:
      one(
        of:
          "0|(0 * -1)|1|-1|0.5|2.5|0.125|1e14|1e15|2^53|2^63|-2^63|2^64|(1/0)|(-1/0)|(0/0)|1e-5|1e-4|5e-324|9.9999995"
      )
    case 1: "\(below(20) - 4)"
    case 2: "\(below(1 << 34) - 1 << 33)"
    case 3: "(\(below(20_000) - 10_000) / \(one(of: "2|8|10|64|100|7|1000")))"
    default: "(\(below(1 << 53) - 1 << 52) * 2^\(below(90) - 80))"
    }
  }

  private mutating func text() -> String {
    "'" + some(10, of: #"a|b|ab|Z|1|23| |(|)|%|.|"|/|\\|\n|\r|\0|\1|\127|\255|0123456789abcdefg"#) + "'"
  }

  private mutating func key() -> String {
    switch below(5) {
    case 0: one(of: "true|false|0|(0 * -1)|1.5|-1|cjson.null|type|long|long .. 'x'|1e300")
    case 1, 2: "\(below(14) + 1)"
    default: "'\(one(of: "k|key|a longer name |the longest name of all "))\(below(9))'"
    }
  }

  private mutating func value(depth: Int = 0) -> String {
    switch below(depth < 2 ? 9 : 6) {
    case 0: one(of: "nil|true|false|cjson.null|type|long")
    case 1, 2, 3: number()
    case 4, 5: text()
    case 6: "{\(some(5, by: ",") { $0.value(depth: depth + 1) })}"
    default: "{\(some(11, by: ",") { "[\($0.key())]=\($0.value(depth: depth + 1))" })}"
    }
  }

  private mutating func values() -> String { some(4) { "," + $0.value(depth: 1) } }

  // MARK: - Statements

  private mutating func format() -> String {
    let options =
      below(4) == 0
      ? some(5, of: "-|+| |#|0|1|7|12|.")
      : some(2, of: "-|+| |#|0") + one(of: "||1|8|25") + one(of: "||.|.0|.1|.3|.14|.17|.25")
    let conversion = one(of: #"d|i|u|o|x|X|f|f|g|g|G|e|E|c|s|s|q|%|y|\200|"#)
    let argument = below(conversion == "s" || conversion == "q" ? 2 : 12) == 0 ? value(depth: 2) : number()
    return
      "try(string.format, '\(one(of: "|a|%%|text "))%\(options)\(conversion)\(one(of: "||.|%d"))', \(argument), 7)"
  }

  private mutating func conversion() -> String {
    switch below(4) {
    case 0: "try(tostring, \(number())) add(\(number()) .. '')"
    case 1: "try(tonumber, '\(some(6, of: "0|1|9|25|123456|.|.|-|+| |e|0x|f|inf"))')"
    case 2:
      "try(bit.\(one(of: "band|bor|bxor|bnot|tobit|lshift|arshift|rol|tohex|tohex")), \(number()), \(number()))"
    default:
      "try(string.\(one(of: "sub|byte|rep|upper|lower|reverse|len|char")), \(value(depth: 2)), \(below(9) - 3), \(below(9) - 3))"
    }
  }

  private mutating func search() -> String {
    let parts = "a|b|ab|1|.|%a|%d|%S|[ab]|[^%d]|[|*|+|-|?|(|)|(.)|(%a+)|()|$|%b()|%f[%w]|%1|%|%z"
    let arguments = "\(text()), '\(one(of: "|||^"))\(some(4, of: parts))'"
    let replacement = one(
      of: "''|'x'|'<%0>'|'%1%2'|'%%%'|'%a'|1.5|{a = 'A', b = false, ab = {}}|string.upper|echo|tostring|true")
    return switch below(5) {
    case 0: "try(string.find, \(arguments), \(below(9) - 3), \(one(of: "nil|true")))"
    case 1: "try(string.match, \(arguments)\(one(of: "|, 2|, 'x'")))"
    case 2: "try(function() for a, b in string.gmatch(\(arguments)) do add(a, b) end end)"
    default: "try(string.gsub, \(arguments), \(replacement)\(one(of: "|||, 0|, 2")))"
    }
  }

  private mutating func encoding() -> String {
    let json =
      #"{|}|[|]|,|:|"|"a"|"k":| |\n|null|true|false|nul|1|-2.5|1e3|0x1|\\n|\\"|\\x|\\|\\u00e9|\\ud83d|\\ude00|\\u1"#
    return switch below(7) {
    case 0:
      "try(cjson.\(one(of: "encode_number_precision, 5|encode_sparse_array, true|encode_invalid_numbers, true")))"
    case 1: "try(cjson.decode, '\(one(of: #"|"|[|{"k":|["#))\(some(4, of: json))\(one(of: #"|"|"|]|}"#))')"
    case 2, 3: "try(cjson.decode, try(cjson.encode, \(value())))"
    case 4: "try(cmsgpack.unpack, try(cmsgpack.pack, \(value())\(values())))"
    default:
      "try(cmsgpack.\(one(of: "unpack|unpack_one|unpack_limit")), cmsgpack.pack(\(value())\(values())):sub(\(below(3)), -\(below(3) + 1)), \(below(3)))"
    }
  }

  private mutating func packing() -> String {
    let format = "'\(some(5, of: "<|>|!|!4| |b|B|h|H|l|T|i|I3|i8|i9|f|d|s|c|c0|Bc0|c2|x|y"))'"
    let arguments = some(6) { "," + ($0.below(3) == 0 ? $0.text() : $0.number()) }
    return
      "try(struct.size, \(format)) try(struct.unpack, \(format), try(struct.pack, \(format)\(arguments)))"
      + " try(struct.unpack, \(format), \(text()) .. \(text()), \(below(5)))"
  }

  private mutating func change() -> String {
    switch below(12) {
    case 0: "for i = 1, \(below(70)) do t[\(one(of: "i|-i|'k' .. i|long .. i"))] = \(one(of: "i|i|nil")) end"
    case 1: "for k, v, z in pairs(t) do add(k, v, z) \(one(of: "|t[k] = nil|if v == 3 then break end")) end"
    case 2: "for i, v in ipairs(t) do add(i, v) end for k in \(one(of: "pairs|ipairs"))(t) do add(k) end"
    case 3: "try(table.\(one(of: "insert|remove|maxn|getn")), t\(one(of: "|, 2|, 1, 'x'")))"
    case 4: "try(table.concat, \(one(of: "t|{1, 'a', 2.5}|{}"))\(one(of: "|, ','|, 1, 2, 3")))"
    case 5:
      "try(table.sort, \(one(of: "t|u|w"))\(one(of: "|, function(a, b) return a > b end|, echo"))) add(u, w)"
    case 6: "try(\(one(of: "next|rawget")), t, \(key())) try(unpack, t\(one(of: "|, 0, 3")))"
    case 7: "try(table.\(one(of: "foreach|foreachi")), t, \(one(of: "add|echo")))"
    default: "t[\(key())] = \(value(depth: 2)) add(t[\(key())], #t)"
    }
  }

  private mutating func call() -> String {
    switch below(6) {
    case 0:
      "try(\(one(of: "pcall, echo|pcall, error|pcall, select|pcall, pcall, type|assert|type|rawequal"))\(values()))"
    case 1: "try(select, \(one(of: "'#'|1|2|9|-1|-3|0"))\(values()))"
    case 2:
      "try(xpcall, function() return \(one(of: "|1|1, 2, 3|error('x')|long:byte(1, -1)")) end, \(one(of: "echo|error|unpack")))"
    case 3:
      "try(function(a, b) return a \(one(of: "<|<=|==|..|+")) b end, \(one(of: "o|'ab'|'a'")), \(one(of: "o|p|'ab'|'b'|''")))"
    case 4: "add(o.name, o(1, 2), ('%s %5s'):format(o, p), #(long:gsub('x', o)))"
    default: "try(function() return load(string.gmatch('return 1, 2', '..?'))() end)"
    }
  }

  private mutating func calculation() -> String {
    let name = one(
      of: "exp|log|log10|sin|cos|tan|pow|pow|asin|acos|atan|atan2|sinh|cosh|tanh|floor|sqrt|max|modf|frexp")
    return "add(struct.pack('d', (math.\(name)(\(number()), \(number())))))"
  }

  /// `add` writes values to the result. `try` adds the results of a call or its error, and returns the first of them.
  private static let start = """
    local out, t, u, w, long = {}, {}, {3, 1, 2, 1}, {'b', 'ab', 'a', ''}, ('x'):rep(300)
    local function echo(...) return ... end
    local function add(...)
      for i = 1, select('#', ...) do
        local v = select(i, ...)
        if type(v) == 'table' then for a, b in next, v do add(a, b) end else out[#out + 1] = tostring(v) end
      end
    end
    local function keep(isDone, ...) add(isDone, select('#', ...), ...) return (...) end
    local function try(...) return keep(pcall(...)) end
    local m = {__index = function(_, k) return k end, __call = function(_, ...) return ... end, __lt = rawequal}
    m.__tostring, m.__add, m.__concat = function() return ('%d'):format(1) end, type, type
    local o, p = setmetatable({}, m), setmetatable({}, m)

    """

  mutating func script(_ family: Family) -> String {
    let statements = some(family == .tables ? 30 : 12, by: ";\n") {
      switch family {
      case .formats: $0.format()
      case .numbers: $0.conversion()
      case .patterns: $0.search()
      case .encodings: $0.encoding()
      case .structs: $0.packing()
      case .tables: $0.change()
      case .calls: $0.call()
      case .math: $0.calculation()
      }
    }
    return Self.start + statements + "\nreturn table.concat(out, ' ')"
  }

  // MARK: - Running

  /// Returns the result and the charges of a script, and those of two runs that may use just a part of that.
  mutating func outcome(of text: String, in library: LuaLibrary) throws -> Bytes {
    let script = try LuaScript(Bytes(text.utf8), library.edition)
    var outcome: Bytes = []
    func run(units: Int, bytes: Int) -> (units: Int, bytes: Int) {
      let run = LuaRun(library, units: units, seed: 1)
      (run.bytesLeft, run.limitsLists) = (bytes, true)
      do throws(LuaError) { outcome += try run.execute(script).bytes ?? [] } catch {
        if case .thrown(let value) = error { outcome += value.bytes ?? [] }
      }
      outcome += " (\(run.unitsLeft) units, \(run.bytesLeft) bytes, line \(run.line)) ".utf8
      return (units - run.unitsLeft, bytes - run.bytesLeft)
    }
    let whole = run(units: 1 << 30, bytes: 1 << 30)
    _ = run(units: below(whole.units), bytes: whole.bytes)
    _ = run(units: whole.units, bytes: below(whole.bytes))
    return outcome
  }
}
