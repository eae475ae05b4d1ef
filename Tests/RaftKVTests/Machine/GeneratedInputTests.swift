import RaftCore
import RaftKV
import RaftServer
import RaftTwin
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("Odd input, of the kinds that the fuzzers generate")
struct GeneratedInputTests {
  @Test("calls that are cut off are malformed, and with any byte changed they are malformed or read exactly")
  func damagedCalls() throws {
    let calls = ["SET a 1", "@other GET a", "@other DEL a b c d e f g h i", "@ x", "@none", "GET b"].map(
      MachineLog.call)
    let bytes = KeyValueCommand.run(calls).encoded()
    #expect(try KeyValueCommand(decoding: bytes) == .run(calls))
    for place in bytes.indices {
      #expect(throws: MalformedBytes.self) { try KeyValueCommand(decoding: Bytes(bytes[..<place])) }
      for byte in [0, 1, 9, 255] as Bytes {
        var changed = bytes
        changed[place] = byte
        if let command = try? KeyValueCommand(decoding: changed) { #expect(command.encoded() == changed) }
      }
    }
  }

  @Test(
    "a name finds its command in any case, and with no other change of a byte",
    arguments: ["get", "bf.add", "georadiusbymember_ro", "zrangebyscore"])
  func names(_ text: String) {
    let name = Bytes(text.utf8)
    for place in name.indices {
      let accepted = (0...UInt8.max).filter { byte in
        var changed = name
        changed[place] = byte
        return CommandTable.find(changed)?.name == text
      }
      #expect(Set(accepted) == [name[place], Bytes(text.uppercased().utf8)[place]])
    }
    #expect(CommandTable.find([0] + name) == nil)
    #expect(CommandTable.find(name + [0]) == nil)
  }

  @Test("no command names a key that a short request lacks")
  func shortRequests() {
    for info in CommandTable.parts {
      for (count, word) in [(1, ""), (2, "9"), (3, "9"), (4, "STREAMS"), (7, "STORE")] {
        let request = Words(Array(repeating: Bytes(word.utf8), count: count))
        #expect(info.keyIndices(of: request).allSatisfy { $0 < count }, "\(info.name) with \(count) words")
      }
    }
  }

  @Test("a limited user's script may ask about a command without arguments")
  func permissionsToBareCommand() {
    var (log, user) = (MachineLog(), User.untouchedDefault)
    user.keys = [User.KeyRule(access: .all, pattern: Bytes("app:*".utf8))]
    log.apply(.users([UserChange(name: user.name, expected: 0, user: user)]))
    for name in ["zunionstore", "georadius"] {
      #expect(log.run("EVAL return(redis['acl\\95check\\95cmd']('\(name)')) 0") == .integer(1))
      #expect(log.run("EVAL return(redis['acl\\95check\\95cmd']('\(name)','other')) 0") == .null)
    }
  }

  @Test(
    "the odd replies of scripts are well formed in RESP3",
    arguments: [
      ("{['verbatim\\95string']={format='md',string='text'}}", "=8\r\nmd :text\r\n"),
      ("{['verbatim\\95string']={format='',string=''}}", "=4\r\n   :\r\n"),
      ("{['verbatim\\95string']={format='\\255\\255',string='a'}}", "=5\r\n\u{FFFD}:a\r\n"),
      ("{double=0/0}", ",nan\r\n"),
    ])
  func oddReplies(value: String, expected: String) {
    var log = MachineLog()
    #expect(RESPWriter.encoded(log.run("EVAL return\(value) 0"), version: 3) == Bytes(expected.utf8))
  }

  @Test("a restored filter without capacity leaves a snapshot that replicas accept")
  func filterWithoutCapacity() throws {
    var log = MachineLog()
    log.run("BF.RESERVE a 0.5 1")
    guard case .bulk(var dump) = log.run("DUMP a") else { throw FuzzFailure(reason: "there is no dump") }
    // The capacity follows the headers of the dump and of the filter.
    dump[8 + 16] = 0
    let words = ["RESTORE", "b", "0"].map { Bytes($0.utf8) } + [DumpCommands.sealed(dump: dump.dropLast(8))]
    #expect(
      log.apply(.run([KeyValueCall(namespace: MachineLog.namespace, arguments: words)])) == .replies([.ok]))
    #expect(log.run("BF.ADD b x") == .integer(1))
    var other = KeyValueMachine()
    try other.restore(from: log.snapshot)
    #expect(other.snapshotBytes() == log.snapshot)
  }

  @Test("a script sees the same help as the other replicas at its level", arguments: [(7, 15), (8, 11)])
  func help(level: Int, lines: Int) {
    var log = MachineLog(level: UInt8(level))
    #expect(log.run("EVAL return#redis.call('object','help') 0") == .integer(Int64(lines)))
  }

  @Test(
    "from level 8 on, the lists of Lua's library must fit into the memory of a script",
    arguments: [
      "string.byte(s,1,-1)", "cmsgpack.unpack(s)", "struct.unpack(s,s)",
      "local_t={}for_i=1,300_do_t[i]=pcall_end_pcall(unpack(t))",
    ])
  func longLists(_ call: String) {
    let replies = [7, 8].map { (level: UInt8) in
      var log = MachineLog(level: level)
      log.set(.workMemoryLimit, 1 << 20)
      return log.run("EVAL local_s=string.rep('b',25000)_\(call)_return_1 0")
    }
    #expect(replies[0] == .integer(1) && replies[1].isOver(.workMemoryLimit))
  }

  @Test("the deepest reply of a script can be read back inside a bundle")
  func deepestReply() throws {
    var log = MachineLog()
    let bundled = Reply.array([log.run("EVAL local_t={}t[1]=t_return_t 0")])
    #expect(try Reply(decoding: bundled.encoded()) == bundled)
    #expect(throws: MalformedBytes.self) { try Reply(decoding: Reply.array([bundled]).encoded()) }
  }

  @Test("the check of replies is strict")
  func strictCheck() {
    for text in ["%1\r\n+a\r\n,-1.5e+3\r\n", "=5\r\ntxt:a\r\n", "_\r\n", "~1\r\n#t\r\n"] {
      #expect(RESPReplyValidator.accepts(Bytes(text.utf8), version: 3))
      #expect(!RESPReplyValidator.accepts(Bytes(text.utf8), version: 2))
    }
    for text in [
      "=8\r\nmd:text\r\n", "=7\r\nmd:text\r\n", "$1\r\nab\r\n", "*2\r\n:1\r\n", ":1\r\n:1\r\n", "+a\nb\r\n",
      ":01\r\n", ",1.\r\n", "$-1\r\n", "",
    ] {
      #expect(!RESPReplyValidator.accepts(Bytes(text.utf8), version: 3), "\(text.debugDescription)")
    }
  }

  @Test("generated scripts know the functions of the libraries")
  func functions() {
    #expect(
      Set(ScriptGenerator.functions).isSuperset(of: ["_G.pcall", "redis.acl_check_cmd", "struct.size"]))
  }
}
