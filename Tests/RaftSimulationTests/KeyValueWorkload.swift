import RaftCore
import RaftKV
import RaftServer
import RaftSimulation
import Synchronization

/// Clients of the key-value store that use every data type, on so few keys that they get in each other's way.
///
/// In a template, `#` stands for the digit 0 or 1, `%` for a digit from 1 to 9, and `_` for a space in a word.
enum KeyValueWorkload {
  private static let namespace = Bytes("default".utf8)

  /// The writes of each family. The commands of one template run as a transaction.
  static let writes: [(family: String, templates: [String])] = [
    (
      "strings",
      ["SET s# %", "APPEND s# %", "SETRANGE s# % x", "GETDEL s#", "INCRBYFLOAT f# 0.%", "SETBIT b# % 1"]
    ),
    ("hashes", ["HSET h# f% %", "HINCRBY h# f% %", "HDEL h# f%", "COPY h0 h1 REPLACE"]),
    (
      "lists",
      ["RPUSH l# % %", "LPUSH l# %", "LPOP l#", "LMOVE l# l# LEFT RIGHT", "LREM l# 0 %", "LTRIM l# 0 %"]
    ),
    ("sets", ["SADD e# % % %", "SPOP e#", "SMOVE e# e# %", "SUNIONSTORE e# e0 e1"]),
    ("sorted sets", ["ZADD z# % m% % m%", "ZINCRBY z# 0.% m%", "ZPOPMIN z#", "ZUNIONSTORE z# 2 z0 z1"]),
    (
      "streams",
      [
        "XADD x# MAXLEN % * n %", "XTRIM x# MAXLEN %",
        "XGROUP CREATE x0 g 0 MKSTREAM; XREADGROUP GROUP g c# COUNT 2 STREAMS x0 >",
        "XGROUP CREATE x0 g 0 MKSTREAM; XAUTOCLAIM x0 g c# %0 0",
      ]
    ),
    ("sketches", ["PFADD p# %% %%", "PFMERGE p# p0 p1", "BF.ADD o# %%", "BF.MADD o# %% %%"]),
    (
      "scripts",
      [
        "EVAL redis.call('DECRBY',KEYS[1],ARGV[1])_return_redis.call('INCRBY',KEYS[2],ARGV[1]) 2 a# a# %",
        "EVAL return_redis.call('RPUSH',KEYS[1],math.random(100),redis.call('TIME')[1]) 1 l#",
        "SCRIPT LOAD return_%",
      ]
    ),
    (
      "expiry",
      ["SET v# % PX %0", "PEXPIRE h# %00", "PEXPIRE z# %00", "PEXPIRE l# %00", "PERSIST h#", "UNLINK e#"]
    ),
    ("transactions", ["DECRBY a0 7; INCRBY a1 7", "DECRBY a1 3; RPUSH l# %; INCRBY a0 3; HSET h# f% %"]),
  ]

  private static let reads = [
    "MGET s0 s1 f0 f1 a0 a1", "BITCOUNT b#", "HGETALL h#", "LRANGE l# 0 -1", "SMEMBERS e#", "SINTER e0 e1",
    "ZRANGE z# 0 -1 WITHSCORES", "XRANGE x# - +", "XLEN x#", "PFCOUNT p#", "BF.EXISTS o# %%",
    "GET v#; PTTL v#",
    "PTTL h#", "DBSIZE", "KEYS *", "EVAL_RO return_redis.call('HLEN',KEYS[1]) 1 h#",
  ]

  /// The things that have happened in the runs of a test.
  final class Sightings: Sendable {
    let names = Mutex<Set<String>>([])

    /// The things that haven't happened.
    var missing: Set<String> {
      let commands = writes.flatMap(\.templates).flatMap { $0.split(separator: ";") }
      let all = commands.map { String($0.split(separator: " ")[0]) }
      return Set(all + ["expired", "watched key changed", "JSON change", "undone"]).subtracting(
        names.withLock { $0 })
    }

    fileprivate func note(_ name: String) { names.withLock { _ = $0.insert(name) } }
  }

  static func simulation(_ plan: SimulationPlan, noting sightings: Sightings) -> Simulation<KeyValueMachine> {
    Simulation(of: KeyValueMachine(), plan: plan) { _, random in draw(&random) }
      .invariant("transactions and scripts move money without losing any") { _, _, after in
        .expected(0, actual: number("GET a0", in: after) + number("GET a1", in: after))
      }
      .invariant("a key is gone after its time") { step in
        let expiry = number("PEXPIRETIME v0", in: step.before)
        guard expiry > 0, expiry < step.context.time, number("PEXPIRETIME v0", in: step.after) <= expiry
        else {
          return .holds
        }
        sightings.note("expired")
        return .expected(0, actual: number("EXISTS v0", in: step.after))
      }
      .invariant("the count of keys is right once the expired ones are reclaimed") { _, command, after in
        guard command == .tick else { return .holds }
        guard case .array(let keys) = reply(to: "KEYS *", in: after) else {
          return .broken(expected: "a list of keys", actual: reply(to: "KEYS *", in: after))
        }
        return .expected(keys.count, actual: number("DBSIZE", in: after))
      }
      .invariant("every command is understood") { step in
        switch (step.command, step.outcome) {
        case (_, .replies(let replies))
        where replies.count == 1 && replies[0].isOverBudget:
          sightings.note("undone")
        case (.run(let calls, _), .replies(let replies)):
          for (call, reply) in zip(calls.filter { !$0.isReserved }, replies) {
            if case .error(let text) = reply, !text.hasPrefix("BUSYGROUP") {
              return .broken(expected: "no error", actual: text)
            }
            sightings.note(String(decoding: call.arguments[0], as: UTF8.self))
          }
        case (_, .changed): sightings.note("watched key changed")
        case (_, .made): sightings.note("JSON change")
        default: break
        }
        return .holds
      }
  }

  private static func draw(_ random: inout RandomSource) -> SimulatedOperation<KeyValueMachine> {
    func pick<Element>(_ list: [Element]) -> Element { list[Int.random(in: list.indices, using: &random)] }
    let (read, write) = (pick(reads), pick(writes.flatMap(\.templates)))
    switch Int.random(in: 0..<40, using: &random) {
    case 0..<10: return .read(.run(calls(fill(read, &random))))
    case 10: return .write(.tick)
    case 11: return .write(.change([KeyChange(namespace: namespace, key: Bytes("j".utf8), action: .add(1))]))
    case 12, 13:
      let absent = WatchedKey(namespace: namespace, key: Bytes("l0".utf8), version: 0)
      return .write(.run(calls(fill(write, &random)), watched: [absent], marks: .transaction))
    case 14: return .write(.run(calls(fill("SET v0 % PX %0", &random))))
    case 15: return .write(.set([SettingChange(.workLimit, to: pick([1, 2, 5]))]))
    case 16...19:
      // Depending on the limit, the loop may end the transaction after its first half.
      let transfer = "DECRBY a0 5; RPUSH l# %; EVAL for_i=1,1%00_do_type(i)_end 0; INCRBY a1 5"
      let loose = calls(fill(transfer, &random))
      var packer = PackedCallBatch.Packer()
      for call in loose.dropFirst() { packer.append(call.arguments) }
      let bundled = [loose[0], KeyValueCall(namespace: namespace, arguments: packer.arguments)]
      return .write(.run(pick([loose, bundled]), marks: .transaction))
    default: return .write(.run(calls(fill(write, &random)), marks: .transaction))
    }
  }

  private static func fill(_ template: String, _ random: inout RandomSource) -> String {
    template.map { character in
      switch character {
      case "#": String(Int.random(in: 0...1, using: &random))
      case "%": String(Int.random(in: 1...9, using: &random))
      default: String(character)
      }
    }.joined()
  }

  private static func calls(_ text: String) -> [KeyValueCall] {
    text.split(separator: ";").map { command in
      let words = command.split(separator: " ").enumerated().map { position, word in
        word.utf8.map { position > 0 && $0 == UInt8(ascii: "_") ? UInt8(ascii: " ") : $0 }
      }
      return KeyValueCall(namespace: namespace, arguments: words)
    }
  }

  private static func reply(to command: String, in machine: KeyValueMachine) -> Reply {
    guard case .replies(let replies) = machine.read(.run(calls(command))) else { return .error("no reply") }
    return replies[0]
  }

  /// Returns a reply as a number. An absent key counts as 0, and anything else as a number that fits no rule.
  private static func number(_ command: String, in machine: KeyValueMachine) -> Int {
    let nonsense = 1 << 40
    switch reply(to: command, in: machine) {
    case .integer(let number): return Int(number)
    case .bulk(let text): return Int(String(decoding: text, as: UTF8.self)) ?? nonsense
    case .null: return 0
    default: return nonsense
    }
  }
}
