import RaftCore
import RaftScript
import RaftTestSupport
import Testing

/// The digests are those of release 0.9.0, which formats numbers with C's `printf`, and computes every series in full.
@Suite("Generated calls of the libraries keep their results and charges, also when a limit ends them")
struct GeneratedScriptTests {
  private func digests(ofScripts count: Int) throws -> [UInt32] {
    try ScriptGenerator.Family.allCases.map { family in
      var digest: UInt32 = 0
      for edition in [LuaLibrary.BehaviorVersion.first, .second, .third] {
        let library = LuaLibrary(edition)
        var generator = ScriptGenerator(seed: UInt64(edition.rawValue))
        for _ in 0..<count {
          let outcome = try generator.outcome(of: generator.script(family), in: library)
          digest = Checksum.crc32c(outcome, in: outcome.indices, seed: digest)
        }
      }
      return digest
    }
  }

  @Test("in a few scripts of each family")
  func few() throws {
    let recorded: [UInt32] = [
      582_007_863, 200_704_508, 2_974_423_801, 522_150_144, 3_589_155_677, 2_051_130_077, 3_058_058_885,
      1_448_381_064,
    ]
    #expect(try digests(ofScripts: 3) == recorded)
  }

  @Test("in many", .long)
  func many() throws {
    let recorded: [UInt32] = [
      403_707_698, 2_543_774_411, 1_914_630_520, 3_299_710_732, 2_505_221_954, 2_255_951_241, 2_314_687_065,
      1_314_085_354,
    ]
    #expect(try digests(ofScripts: 40) == recorded)
  }
}

/// The digests are those of an interpreter without these shortcuts.
@Suite("Shortcuts change no result and no charge")
struct ShortcutTests {
  private func digest(of loop: String) throws -> UInt32 {
    var generator = ScriptGenerator(seed: 1)
    let script = """
      local out = {}
      local function add(...) for _, v in ipairs({...}) do out[#out + 1] = tostring(v) end end
      local function some(count, list)
        local text = ''
        for i = 1, math.random(0, count) do text = text .. list[math.random(#list)] end
        return text
      end
      \(loop)
      return table.concat(out, ' ')
      """
    let outcome = try generator.outcome(of: script, in: LuaLibrary(.third))
    return Checksum.crc32c(outcome, in: outcome.indices, seed: 0)
  }

  @Test("searches pass the positions at which no match can begin")
  func searches() throws {
    let loop = #"""
      local bytes = {'a', 'b', 'aaa', '1', '   ', '(', ')', '$', '*', '\0', '\200'}
      local items = {'a', 'b', '.', '%d', '%A', '%$', '%z', '[b1]', '[^%s]', '[', '%', '$', '()', '%b()', '%f[%d]', '%1', '\200'}
      for i = 1, 1000 do
        local text, depth, pattern = some(12, bytes), math.random(0, 2), ''
        for j = 1, math.random(3) do
          pattern = pattern .. some(1, items) .. some(1, {'+', '+', '*', '-', '?'}) .. (')'):rep(j == 1 and depth or 0)
        end
        pattern = ('('):rep(depth) .. pattern
        add(pcall(string.find, text, pattern, i % 3))
        add(pcall(string.gsub, text, pattern, '<%1>', i % 5))
      end
      """#
    #expect(try digest(of: loop) == 3_014_768_828)
  }

  @Test("functions of math round an estimate", .tags(.slow))
  func estimates() throws {
    let loop = """
      local function draw() return (math.random() - 0.5) * 2 ^ math.random(math.random(4) == 1 and -40 or -7, 12) end
      local edges = {0, 0 * -1, 1, -1, 1 / 0, -1 / 0, 0 / 0, 40, -711, 1 / 128, math.pi, 1e-300, 1e300}
      for name in ('exp log log10 pow sin cos tan asin acos atan atan2 sinh cosh tanh'):gmatch('%S+') do
        for i = 1, 500 do add(struct.pack('d', math[name](edges[i] or draw() + i % 2, draw()))) end
      end
      """
    #expect(try digest(of: loop) == 244_298_103)
  }

  @Test("lookups guess positions, and read a library's field in one step", .tags(.slow))
  func lookups() throws {
    let loop = """
      local parent = {}
      local heir = setmetatable({}, {__index = parent})
      for i = 1, 2000 do
        local key = ('a'):rep(math.random(0, 18)) .. some(1, {'b'}) .. ('a'):rep(math.random(0, 2))
        local holder = i % 3 == 0 and heir or parent
        holder[i % 7 == 0 and i % 5 or key] = i % 4 > 0 and i or nil
        add(tostring(heir[key .. 'a']), tostring(parent[key]), tostring(heir[i % 5]), tostring(heir.aaa), key == 'aabaa')
      end
      add(pcall(function() return math.absent, parent[nil], math.pi, _G.math.huge end))
      add(pcall(function() return absent.field end))
      add(pcall(function() return type.field end))
      add(_VERSION.len == string.len, string.find(12345, 34), string.format(1.5), string.rep(7, 2))
      """
    #expect(try digest(of: loop) == 1_484_937_989)
  }
}
