import RaftCore

/// Generates scripts from fragments. Each fragment works by itself, and almost any combination works too.
enum ScriptMaker {
  private static let values = [
    "nil", "true", "0", "-1", "1e308", "0/0", "1/0", "2^53", "'a'", "('a'):rep(1000)", "('a'):rep(1e9)",
    "KEYS", "ARGV", "KEYS[1]",
    "ARGV[1]", "t", "t[1]", "{}", "{1, 2, nil, 4}", "{a = 1, [2] = t}", "function(a, b) return b end",
    "cjson.null", "redis", "_G",
    "#t", "-t", "not t", "...", "math.random(5)", "tostring(t)", "'%w+'", "'[^%s-]*(.-)%1'", "'\\0\\255'",
  ]

  private static let functions = [
    "redis.call", "redis.pcall", "pcall", "error", "assert", "tonumber", "tostring", "type", "unpack",
    "select", "next", "pairs",
    "ipairs", "rawset", "rawget", "setmetatable", "getmetatable", "loadstring", "string.rep", "string.sub",
    "string.find",
    "string.match", "string.gmatch", "string.gsub", "string.format", "string.byte", "string.char",
    "string.reverse",
    "table.insert", "table.remove", "table.concat", "table.sort", "table.maxn", "math.floor", "math.fmod",
    "math.ldexp",
    "math.frexp", "math.pow", "math.log", "math.sin", "bit.lshift", "bit.rol", "bit.tohex", "struct.pack",
    "struct.unpack",
    "struct.size", "cmsgpack.pack", "cmsgpack.unpack", "cmsgpack.unpack_limit", "cjson.encode",
    "cjson.decode",
    "redis.sha1hex", "redis.error_reply", "redis.setresp",
  ]

  private static let commands = [
    "'get', 'a'", "'set', 'a', t[1]", "'incr', 'counter'", "'del', 'a', 'b'", "'flushall'",
    "'mget', unpack(KEYS)", "'keys', '*'",
    "'append', 'b', ('x'):rep(100)", "'rename', 'a', 'b'", "'select', '3'", "'expire', 'a', 1", "'time'",
    "'nonsense'", "'zadd', 'zset', 2, 'n'", "'zpopmax', 'zset'", "'hset', 'hash', 'f', 2",
    "'set', 'long', 'x'",
  ]

  static func script(_ random: inout FuzzRandom) -> Bytes {
    var script = "local t = {1, 2, 'x'} "
    for _ in 0..<1 + random.below(6) { script += statement(&random) + " " }
    if random.isOne(in: 2) { script += "return " + expression(&random) }
    var bytes = Bytes(script.utf8)
    if random.isOne(in: 10) { bytes[random.below(bytes.count)] = UInt8(truncatingIfNeeded: random.next()) }
    return bytes
  }

  private static func expression(_ random: inout FuzzRandom) -> String {
    let (one, other) = (random.element(of: values) ?? "1", random.element(of: values) ?? "1")
    switch random.below(5) {
    case 0:
      return
        "(\(one)) \(random.element(of: ["+", "-", "*", "/", "%", "^", "..", "<", "==", "and"]) ?? "+") (\(other))"
    case 1: return call(&random)
    default: return one
    }
  }

  private static func call(_ random: inout FuzzRandom) -> String {
    if random.isOne(in: 3) { return "redis.pcall(\(random.element(of: commands) ?? ""))" }
    let arguments = (0..<random.below(4)).map { _ in random.element(of: values) ?? "nil" }
    return "\(random.element(of: functions) ?? "type")(\(arguments.joined(separator: ", ")))"
  }

  private static func statement(_ random: inout FuzzRandom) -> String {
    switch random.below(8) {
    case 0: "t[\(expression(&random))] = \(expression(&random))"
    case 1: "for k, v in pairs(t) do \(statement(&random)) end"
    case 2: "for i = 1, \(random.isOne(in: 50) ? "1e9" : "9") do \(statement(&random)) end"
    case 3: "if \(expression(&random)) then \(statement(&random)) end"
    case 4: "local f = function(...) \(statement(&random)) return \(expression(&random)) end pcall(f, t)"
    default: "pcall(function(...) return \(call(&random)) end, t)"
    }
  }
}
