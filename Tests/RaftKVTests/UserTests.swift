import RaftCore
import RaftDigest
import RaftKVSupport
import RaftServer
import RaftText
import Testing

@testable import RaftKV
@testable import RaftKVMachine

private func bytes(_ text: String) -> Bytes { Bytes(text.utf8) }
private func words(_ text: String) -> [Bytes] { text.split(separator: " ").map { bytes(String($0)) } }

@Suite("Users and their rules")
struct UserTests {
  @Test(
    "rules are listed in a form that recreates the user",
    arguments: [
      ("", "off resetchannels -@all"),
      (
        "on nopass ~shop:* %R~ro:* %W~wo:* +@read -get",
        "on nopass ~shop:* %R~ro:* %W~wo:* resetchannels -@all +@read -get"
      ),
      ("%R~a %W~a &c", "off ~a resetchannels &c -@all"),
      ("allkeys allchannels allcommands", "off ~* &* +@all"),
      ("+@all -@dangerous -client|id +@all", "off resetchannels +@all"),
      ("+get +set +Client|ID -set", "off resetchannels -@all +get +client|id"),
      ("+client|id +client", "off resetchannels -@all +client"),
      ("+@read -get +get", "off resetchannels -@all +@read"),
      (
        "+@all -debug -shutdown -client|pause +debug",
        "off resetchannels +@all -shutdown -client|pause +debug"
      ),
      ("+select|1 +get|a -get", "off resetchannels -@all +select|1"),
      ("db=0,shop db=1 db=shop", "off resetchannels db=default,shop,1 -@all"),
      ("db=shop resetdbs", "off resetchannels resetdbs -@all"),
      ("db=shop alldbs +get", "off resetchannels -@all +get"),
      ("on +get ~x reset", "off sanitize-payload resetchannels -@all"),
    ])
  func rules(_ rules: String, _ line: String) throws {
    var user = User(name: bytes("app"))
    try user.apply(words(rules))
    #expect(String(decoding: user.line, as: UTF8.self) == "user app \(line)")
    var again = User(name: user.name)
    try again.apply(words(String(decoding: user.line, as: UTF8.self)).dropFirst(2))
    #expect(again == user)
    var reader = ByteReader(user.encoded())
    #expect(try User(from: &reader) == user)
  }

  @Test(
    "an invalid rule is named in the error",
    arguments: [
      ("nonsense", "Syntax error"), ("+nosuch", "Unknown command or category"),
      ("+@nosuch", "Unknown command"),
      ("%Z~a", "Syntax error"), ("#12", "exactly 64 characters"), ("<none", "does not exist"),
      ("-select|1", "Unknown command"), ("+select|", "Unknown command"), ("+client|no", "Unknown command"),
      ("db=", "Syntax"), ("+select|shop", "use db=NAME"),
      ("db=a,,b", "Syntax"), ("(+get", "not supported"),
    ])
  func badRules(_ rule: String, _ text: String) {
    var user = User(name: bytes("app"))
    let error = #expect(throws: CommandError.self) { try user.apply([bytes(rule)]) }
    #expect(error?.text.hasPrefix("ERR Error in ACL SETUSER modifier '\(rule)': ") == true)
    #expect(error?.text.contains(text) == true)
  }

  @Test("passwords can be given as text, as Redis's digest or as listed, and are never stored in clear")
  func passwords() throws {
    var user = User(name: bytes("app"))
    try user.apply([bytes(">secret-one")])
    let digest = SHA256Digest.of(bytes("secret-one"))
    #expect(user.password(sha256: digest) != nil)
    #expect(user.password(sha256: SHA256Digest.of(bytes("secret-two"))) == nil)
    let stored = user
    try user.apply([bytes("#") + digest.hexadecimal])
    #expect(user == stored)
    var copy = User(name: bytes("app"))
    try copy.apply(words(String(decoding: user.line, as: UTF8.self)).dropFirst(2))
    #expect(copy.password(sha256: digest) != nil)
    let record = user.encoded()
    for secret in [bytes("secret-one"), digest, digest.hexadecimal] {
      #expect(!record.indices.contains { record[$0...].starts(with: secret) })
    }
    try user.apply([bytes("<secret-one")])
    #expect(user.passwords.isEmpty)
  }

  @Test(
    "what rules allow",
    arguments: [
      ("+get ~a", "get a", nil), ("+get ~a", "get b", "the 'b' key"), ("+get ~a", "set a 1", "'set' command"),
      ("+@all %R~r %W~w", "get r", nil), ("+@all %R~r %W~w", "set r 1", "the 'r' key"),
      ("+@all %R~r %W~w", "set w 1", nil), ("+@all %R~r %W~w", "set w 1 GET", "the 'w' key"),
      ("+@all %R~r %W~w", "copy r w", nil), ("+@all %R~r %W~w", "copy w r", "the 'w' key"),
      ("+@all %R~r %W~w", "exists r w", nil), ("+@all %R~r %W~w", "incr w", "the 'w' key"),
      ("+@all %W~w", "lpush w a", nil), ("+@all %W~w", "xadd w * a 1", nil),
      ("+@all %W~w", "lpop w", "the 'w' key"),
      ("+@all %R~r %W~w", "zunionstore w 1 r", nil), ("+@all %R~r %W~w", "zunionstore w 1 w", "the 'w' key"),
      ("+@all %R~r", "bitfield r get u8 0", nil),
      ("+@all %R~r", "bitfield r get u8 0 set u8 0 1", "the 'r' key"),
      ("+@all %R~r", "sort r store r", "the 'r' key"), ("+@all %W~w", "xautoclaim w g c 0 0", "the 'w' key"),
      ("+@all %R~r", "xreadgroup group g c streams r >", "the 'r' key"),
      ("+select|1", "select 1", nil), ("+select|1", "select 2", "'select' command"),
      ("+select|1 -@fast", "select 1", "'select' command"), ("+get|a", "get A", "the 'A' key"),
      ("+@all ~* -xdel", "xdelex s ids 1 1", "'xdelex' command"),
      ("+@all ~* -xdel +xdelex", "xdelex s ids 1 1", nil),
      ("+@all ~* -bf.add", "bf.insert f items a", "'bf.insert' command"),
      ("+@all ~*", "mset a 1 b 2", nil), ("+@all ~a", "mset a 1 b 2", "the 'b' key"),
      ("+@all -client|kill", "client kill x", "'client|kill' command"),
      ("+@all -client|kill", "client id", nil), ("-@all +client|id", "client list", "'client|list' command"),
      ("+@all ~* db=shop", "get a", "database"), ("+@all ~* db=0", "get a", nil),
      ("+@all ~* db=0", "select shop", "database"), ("+@all ~* db=0", "select 0", nil),
      ("+@all ~* db=0", "flushall", "database"), ("+@all ~* db=0", "flushdb", nil),
      ("+@all ~* db=0", "copy a b DB 1", "database"), ("+@all ~* db=0,1", "copy a b DB 1", nil),
      ("+@all ~* resetdbs", "ping", nil), ("+@all ~* resetdbs", "dbsize", "database"),
    ])
  func userPermissions(_ rules: String, _ command: String, _ denial: String?) throws {
    var user = User(name: bytes("app"))
    try user.apply(words(rules))
    let request = words(command)
    let info = try #require(CommandTable.find(request[0]))
    var meter = WorkMeter()
    var found: String?
    do throws(PermissionDenial) {
      try UserPermissions(user).check(Words(request), info, in: bytes("default"), &meter)
    } catch {
      found = error.dryRunText(for: user.name)
    }
    if let denial {
      #expect(found?.contains(denial) == true, "\(found ?? "allowed")")
    } else {
      #expect(found == nil)
    }
  }
}

@Suite("Users in the order of the log")
struct UserHistoryTests {
  private let space = bytes("default")

  /// A state machine, with commands applied in order.
  private struct Log {
    var machine = KeyValueMachine()
    var index: UInt64 = 0

    mutating func apply(_ command: KeyValueCommand) -> KeyValueOutcome {
      index += 1
      return machine.apply(command, at: ApplyContext(revision: index, time: 1_000))
    }

    /// Changes a user, and returns the login of a client that logs in afterwards.
    mutating func set(_ name: String, _ rules: String) throws -> Login {
      var user = machine.users[bytes(name)]?.user ?? User(name: bytes(name))
      let expected = user.generation
      try user.apply(words(rules))
      let change = UserChange(name: user.name, expected: expected, user: user)
      let outcome = apply(.by(.keyHolder, .users([change])))
      #expect(outcome == .made(version: index, []))
      return Login(user: user.name, generation: index)
    }
  }

  private func set(_ key: String) -> KeyValueCommand {
    .run([KeyValueCall(namespace: space, arguments: words("set \(key) 1"))])
  }

  private let done = KeyValueOutcome.replies([.ok])
  private let needsLogin = KeyValueOutcome.replies([.error("NOAUTH Authentication required.")])

  @Test("a disabled or removed user changes nothing afterwards, even if the name is reused")
  func off() throws {
    var log = Log()
    let login = try log.set("app", "on nopass ~* +@all")
    #expect(log.apply(.by(login, set("a"))) == done)
    _ = try log.set("app", "off")
    #expect(log.apply(.by(login, set("b"))) == needsLogin)
    let put = KeyValueCommand.put(namespace: space, key: bytes("b"), value: bytes("1"))
    #expect(
      log.apply(.by(login, put))
        == .refused(KeyChangeRefusal(position: 0, reason: .loginRequired, version: 0)))
    let later = try log.set("app", "on #\(String(repeating: "a", count: 96))")
    #expect(log.apply(.by(login, set("b"))) == needsLogin)
    #expect(log.apply(.by(later, set("c"))) == done)
    // Neither more permissions nor a new password ends a login.
    _ = try log.set("app", "+get #\(String(repeating: "b", count: 96))")
    #expect(log.apply(.by(later, set("c"))) == done)
    let removal = UserChange(name: later.user, expected: log.index - 1, user: nil)
    #expect(log.apply(.by(.keyHolder, .users([removal]))) == .made(version: log.index, []))
    #expect(log.apply(.by(later, set("d"))) == needsLogin)
    #expect(log.machine.read(.get(namespace: space, key: bytes("b"))) == .value(nil))
    #expect(
      log.machine.read(.by(later, .get(namespace: space, key: bytes("a")))) == .forbidden(needsLogin: true))
  }

  @Test("all clients may do everything until default has a password or is disabled")
  func defaultUser() throws {
    var log = Log()
    #expect(log.apply(set("a")) == done)
    let login = try log.set("default", "#\(String(repeating: "a", count: 96))")
    #expect(log.apply(set("a")) == needsLogin)
    #expect(log.machine.read(.get(namespace: space, key: bytes("a"))) == .forbidden(needsLogin: true))
    #expect(log.apply(.by(login, set("a"))) == done)
    #expect(log.apply(.tick) == .done)
    _ = log.apply(.by(login, .users([UserChange(name: login.user, expected: login.generation, user: nil)])))
    #expect(log.apply(set("a")) == done)
  }

  @Test("the holder of the cluster's key may do everything, even if no user may")
  func keyHolder() throws {
    var log = Log()
    _ = try log.set("root", "on +@all #\(String(repeating: "a", count: 96))")
    _ = try log.set("default", "off")
    #expect(log.apply(set("a")) == needsLogin)
    #expect(log.apply(.by(.keyHolder, set("a"))) == done)
    let change = UserChange(name: User.defaultName, expected: log.index - 2, user: nil)
    #expect(log.apply(.by(.keyHolder, .users([change]))) == .made(version: log.index, []))
    #expect(log.apply(set("a")) == done)
    #expect(!User.isName(Login.keyHolder.user))
  }

  @Test("commands that arrive together are judged one by one, and those in a batch together")
  func several() throws {
    var log = Log()
    let login = try log.set("app", "on nopass ~a* +set +get")
    let calls = ["set a 1", "set b 1", "get a", "incr a", "nosuch", "get a2"].map {
      KeyValueCall(namespace: space, arguments: words($0))
    }
    let key = Reply.error("NOPERM this user has no permissions to access one of the keys used as arguments")
    let command = Reply.error("NOPERM this user has no permissions to run the 'incr' command")
    let unknown = Reply.error("ERR unknown command 'nosuch', with args beginning with: ")
    #expect(
      log.apply(.by(login, .run(calls))) == .replies([.ok, key, .bulk("1"), command, unknown, .null]))
    let reads = ["get a", "get b", "get a"].map { KeyValueCall(namespace: space, arguments: words($0)) }
    #expect(log.machine.read(.by(login, .run(reads))) == .replies([.bulk("1")]))
    #expect(log.machine.read(.by(login, .run(Array(reads[1...])))) == .replies([key]))
    let changes = ["a", "b"].map {
      KeyChange(namespace: space, key: bytes($0), action: .put(bytes("2"), milliseconds: nil))
    }
    #expect(
      log.apply(.by(login, .change(changes)))
        == .refused(KeyChangeRefusal(position: 0, reason: .forbidden, version: 0)))
    #expect(log.machine.read(.get(namespace: space, key: bytes("a"))) == .value(bytes("\"1\"")))
  }

  @Test("a change that was prepared for another state of the user is rejected")
  func expectation() throws {
    var log = Log()
    let first = try log.set("app", "on")
    let late = UserChange(name: first.user, expected: 0, user: User(name: first.user))
    #expect(log.apply(.users([late])) == .changed)
    #expect(log.machine.users[first.user]?.user.isOn == true)
    let weak = try log.set("weak", "on nopass +set ~*")
    #expect(
      log.apply(.by(weak, .users([UserChange(name: first.user, expected: 1, user: nil)])))
        == .refused(KeyChangeRefusal(position: 0, reason: .forbidden, version: 0)))
  }

  @Test("snapshots contain the users, and every replica reads them alike")
  func snapshots() throws {
    var log = Log()
    _ = try log.set("app", "on nopass ~a* +set db=0")
    let off = UserChange(name: User.defaultName, expected: 0, user: User(name: User.defaultName))
    guard case .replies(let replies) = log.apply(.users([off])), case .error(let text)? = replies.first else {
      Issue.record("the last administrator is off")
      return
    }
    #expect(text.contains("nobody could change users"))
    _ = try log.set("root", "on nopass +@all")
    _ = try log.set("default", "off")
    #expect(log.apply(.run([KeyValueCall(namespace: space, arguments: [bytes("flushall")])])) == needsLogin)
    var restored = KeyValueMachine()
    try restored.restore(from: log.machine.snapshotBytes())
    #expect(restored.users == log.machine.users)
    #expect(restored.users.all.map(\.name) == [bytes("app"), bytes("default"), bytes("root")])
    #expect(!restored.users.isOpen)
    #expect(restored.snapshotBytes() == log.machine.snapshotBytes())
    #expect(KeyValueMachine(backend: restored.keyspace.backend).users == restored.users)
  }

  @Test("user commands survive encoding, and nested ones are rejected")
  func coding() throws {
    let login = Login(user: bytes("app"), generation: 7)
    for command in [
      KeyValueCommand.by(login, set("a")), .users([UserChange(name: [1], expected: 2, user: nil)]),
    ] {
      var reader = ByteReader(command.encoded())
      #expect(try KeyValueCommand(from: &reader) == command)
      #expect(KeyValueMachine.level(of: command) == 2)
    }
    var reader = ByteReader(KeyValueCommand.by(login, .by(login, .tick)).encoded())
    #expect(throws: MalformedBytes.self) { try KeyValueCommand(from: &reader) }
  }
}

@Suite("Users in the JSON protocol")
struct JSONUserTests {
  @Test(
    "invalid requests are rejected with the allowed values",
    arguments: [
      (#"{"type":"login","user":"a"}"#, "'password' must be a string"),
      (#"{"type":"ping","auth":"a"}"#, "'auth' must be a list of user and password"),
      (#"{"type":"ping","auth":["a",1]}"#, "the password in 'auth' must be a string"),
      (#"{"type":"user"}"#, "'user' must be a string"),
      (#"{"type":"user","user":"a"}"#, "the 'action' must be list, whoami, set or remove"),
      (#"{"type":"user","action":"set","user":"a b","rules":[]}"#, "no spaces"),
      (#"{"type":"user","action":"set","user":"a","rules":"on"}"#, "'rules' must be a list"),
      (#"{"type":"user","action":"remove","user":"default"}"#, "'default' cannot be removed"),
    ])
  func refusals(_ request: String, _ message: String) throws {
    var client = TestClient()
    client.send(request + "\n")
    let answer = try #require(client.takeLines().first)
    #expect(answer.contains(#""code":"bad_user""#) && answer.contains(message), "\(answer)")
  }

  @Test("a change of a user with an unknown outcome is reported as unknown")
  func unknown() throws {
    var client = TestClient()
    client.isHolding = true
    client.send(#"{"type":"user","action":"set","user":"a","rules":["on"]}"# + "\n")
    client.fail(.unknown(.snapshot))
    #expect(try #require(client.takeLines().first).contains(#""outcome":"unknown""#))
  }

  @Test("responses that repeat a request omit its login")
  func echo() {
    var client = TestClient()
    client.send(
      #"{"type":"ping","n":1,"auth":["a","secret"]}{"auth":["a","secret"],"type":"get","key":"k"}"# + "\n")
    let lines = client.takeLines()
    #expect(lines.count == 2 && lines[0].contains(#""n":1"#) && lines[1].contains(#""key":"k""#))
    #expect(!lines.contains { $0.contains("secret") || $0.contains("auth") })
  }
}
