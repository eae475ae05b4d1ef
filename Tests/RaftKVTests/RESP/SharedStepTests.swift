import Foundation
import RaftCore
import RaftServer
import RaftStore
import RaftTestSupport
import Testing

@testable import RaftKV
@testable import RaftKVMachine
@testable import RaftKVMachineSupport
@testable import RaftTransport

/// A node, and clients whose requests can arrive in one turn of its loop.
final class Stage: @unchecked Sendable {
  let replica: KeyValueReplica
  private let ports = [try? ReservedPort(), try? ReservedPort()]
  private let folder = FileManager.default.temporaryDirectory.appending(path: UUID().uuidString)
  private var sockets: [Int32] = []
  /// Whether each client gets its replies before the next one sends, so that none shares a step.
  private let takesTurns: Bool

  init(
    clients: Int, isDurable: Bool = false, takesTurns: Bool = false, hasMajority: Bool = true
  ) async throws {
    self.takesTurns = takesTurns
    var options = ReplicaOptions()
    options.requestMilliseconds = hasMajority ? 60_000 : 100
    let peers = try ports.prefix(hasMajority ? 1 : 2).map { try #require($0).address }
    replica = try await Replica.start(
      KeyValueMachine(), at: peers[0], peers: peers,
      store: isDurable ? .durable(.init(path: folder.path)) : .memory(),
      options: options)
    let other =
      hasMajority
      ? nil : try await Replica.start(KeyValueMachine(), at: peers[1], peers: peers, store: .memory())
    try await replica.ready()
    await other?.stop()
    let port = try ClientPort()
    for client in 0..<clients {
      var (ends, timeout): ([Int32], timeval) = ([0, 0], timeval(tv_sec: 60, tv_usec: 0))
      try #require(socketpair(AF_UNIX, streamSocketType, 0, &ends) == 0)
      setsockopt(ends[0], SOL_SOCKET, SO_RCVTIMEO, &timeout, socklen_t(MemoryLayout<timeval>.size))
      _ = fcntl(ends[1], F_SETFL, O_NONBLOCK)
      sockets.append(ends[0])
      replica.loop.run {
        let connection = StreamConnection(
          descriptor: ends[1], remoteAddress: "", loop: replica.loop, isConnecting: false)
        connection.handler = port.handler(for: .resp, connection, of: replica)
        connection.start()
      }
      #expect(ask(client, "PING") == "+PONG\r\n")
    }
  }

  func stop() async {
    for socket in sockets { close(socket) }
    await replica.stop()
    try? FileManager.default.removeItem(at: folder)
  }

  /// Sends the lines of each client so that all arrive in one turn, where the clients may be read in any order.
  func send(_ lines: [Int: [String]]) {
    replica.loop.run {
      for client in lines.keys.sorted() {
        let text = (lines[client] ?? []).map { line in
          let words = line.split(separator: " ")
          return "*\(words.count)\r\n" + words.map { "$\($0.utf8.count)\r\n\($0)\r\n" }.joined()
        }
        let bytes = Bytes(text.joined().utf8)
        #expect(write(sockets[client], bytes, bytes.count) == bytes.count)
      }
    }
  }

  func endInput(of client: Int) { shutdown(sockets[client], Int32(SHUT_WR)) }

  /// Returns the replies up to that of `ECHO end`, which it sends, or up to the end of the connection.
  func replies(to client: Int, isOpen: Bool = true) -> String {
    if isOpen { send([client: ["ECHO end"]]) }
    var (all, buffer, end) = (Bytes(), Bytes(repeating: 0, count: 1 << 16), Bytes("$3\r\nend\r\n".utf8))
    while Bytes(all.suffix(end.count)) != end {
      let count = read(sockets[client], &buffer, buffer.count)
      guard count > 0 else { return String(decoding: all, as: UTF8.self) }
      all += buffer[..<count]
    }
    return String(decoding: all.dropLast(end.count), as: UTF8.self)
  }

  /// Sends lines, waits until they are in progress, and returns their replies.
  func ask(_ lines: [Int: [String]]) -> [Int: String] {
    if takesTurns, lines.count > 1 {
      return Dictionary(
        uniqueKeysWithValues: lines.keys.sorted().flatMap { ask([$0: lines[$0] ?? []]).map { ($0, $1) } })
    }
    send(lines)
    // The loop has read the requests after one more turn, so they aren't joined with the next ones.
    replica.loop.run {}
    return Dictionary(uniqueKeysWithValues: lines.keys.map { ($0, replies(to: $0)) })
  }

  func ask(_ client: Int, _ line: String) -> String { ask([client: [line]])[client] ?? "" }

  /// The revisions of the changes so far, to the keys with a prefix.
  func revisions(of prefix: String = "") async throws -> [UInt64] {
    let query = ChangeQuery(
      filter: KeyFilter(namespace: MachineLog.namespace, key: Bytes(prefix.utf8), isPrefix: true),
      position: HistoryPosition(index: 1),
      bytesMax: .max)
    guard case .changes(let page) = try await replica.read(.changes(query)) else { return [] }
    return page.items.map(\.event.index)
  }
}

@Suite("Short requests of several clients share a step", .realTime, .serialized)
struct SharedStepTests {
  @Test("writes that arrive in one turn are one command of the log", arguments: [false, true])
  func oneCommand(takesTurns: Bool) async throws {
    let stage = try await Stage(clients: 3, takesTurns: takesTurns)
    let replies = stage.ask([0: ["SET a 1", "INCR a"], 1: ["hset b f v"], 2: ["SETEX c 100 v"]])
    #expect(replies == [0: "+OK\r\n:2\r\n", 1: ":1\r\n", 2: "+OK\r\n"])
    let revisions = try await stage.revisions()
    #expect(revisions.count == 4 && Set(revisions).count == (takesTurns ? 3 : 1))
    await stage.stop()
  }

  @Test("short transactions share a step, and scripts never")
  func transactions() async throws {
    let stage = try await Stage(clients: 3)
    let replies = stage.ask([
      0: ["MULTI", "INCR a", "EXEC"], 1: ["MULTI", "INCRBY b 2", "EXEC"],
      2: ["EVAL return(redis.call('incr',KEYS[1])) 1 c"],
    ])
    let queued = "+OK\r\n+QUEUED\r\n*1\r\n"
    #expect(replies == [0: queued + ":1\r\n", 1: queued + ":2\r\n", 2: ":1\r\n"])
    #expect(Set(try await stage.revisions()).count == 2)
    await stage.stop()
  }

  @Test(
    "a node without a leader sends away the clients that need one, after an error", .tags(.slow), .realTime,
    .timeLimit(.minutes(1)))
  func outage() async throws {
    let stage = try await Stage(clients: 6, hasMajority: false)
    stage.send([0: ["SUBSCRIBE news"]])
    #expect(stage.replies(to: 0, isOpen: false) == "*3\r\n$9\r\nsubscribe\r\n$4\r\nnews\r\n:1\r\n")
    stage.send([1: ["SET a 1", "PING"], 2: ["GET a"], 3: ["BLPOP q 0"]])
    let error = "-LOADING not executed: no leader was found\r\n"
    #expect([1, 2].map { stage.replies(to: $0, isOpen: false) } == [error, error])
    #expect(stage.replies(to: 3, isOpen: false) == error)
    _ = stage.ask(5, "HELLO 3")
    #expect(stage.ask(5, "SUBSCRIBE news") == ">3\r\n$9\r\nsubscribe\r\n$4\r\nnews\r\n:1\r\n")
    #expect(stage.ask(4, "PING").hasPrefix("-LOADING"))
    // The login may be right by now, but the operator still hears of it.
    #expect(stage.ask(4, "AUTH stranger guess").hasPrefix("-LOADING"))
    #expect(stage.ask(4, "ACL LOG").contains("stranger"))
    stage.replica.loop.run {
      let access = ClientAuthenticator()
      access.attach(to: stage.replica)
      var isCurrent: Bool?
      access.confirm { isCurrent = $0 }
      #expect(isCurrent == false, "a refusal doesn't wait for a leader")
    }
    await stage.stop()
  }

  @Test("a subscriber that misses keyspace events is disconnected, and others stay", .tags(.slow))
  func missedEvents() async throws {
    let stage = try await Stage(clients: 3)
    #expect(stage.ask(0, "CONFIG SET notify-keyspace-events Eg") == "+OK\r\n")
    for (client, line) in [(1, "PSUBSCRIBE __key*"), (2, "SUBSCRIBE news")] {
      _ = stage.ask(client, "HELLO 3")
      _ = stage.ask(client, line)
    }
    // The history of changes holds fewer than these.
    let keys = (0..<140_000).flatMap { [Bytes("\($0)".utf8), []] }
    let call = KeyValueCall(namespace: MachineLog.namespace, arguments: [Bytes("MSET".utf8)] + keys)
    // Under the address sanitizer, this can take a minute.
    _ = try await stage.replica.propose(.run([call]), timeout: .seconds(300))
    #expect(stage.replies(to: 1, isOpen: false) == "")
    #expect(stage.ask(0, "PUBLISH news x") == ":1\r\n")
    await stage.stop()
  }

  @Test(
    "replies and statistics are those that connections give on their own", .tags(.slow),
    arguments: [false, true])
  func sameAsAlone(isDurable: Bool) async throws {
    let stages = [
      try await Stage(clients: 4, isDurable: isDurable), try await Stage(clients: 4, takesTurns: true),
    ]
    let writes = [
      "SET K v", "set K 7", "SET K 1 NX", "SET K LONG", "INCR K", "DECRBY K 9", "DEL K", "HSET K f v",
      "LPUSH K e",
      "LPOP K", "GETDEL K", "SET K", "SET K v EX 0", "SET LONG v", "ZINCRBY K 1.5 m",
    ]
    let reads = [
      "GET K", "GET K", "get K", "HGET K f", "EXISTS K", "MGET K none", "TYPE K", "GET LONG", "GET K K",
    ]
    let others = ["SELECT 1", "SELECT 0", "MULTI", "EXEC", "EXEC", "DISCARD", "RESET"]
    for stage in stages { _ = stage.ask(3, "HELLO 3") }
    var random = RandomSource(seed: isDurable ? 1 : 2)
    for _ in 0..<120 {
      var lines: [Int: [String]] = [:]
      for client in 0..<4 {
        let all = writes + reads + (client == 0 ? others : [])
        let kinds = [writes, writes, reads, reads, ["GET K"], all].randomElement(using: &random) ?? []
        lines[client] = (0...Int.random(in: 0..<3, using: &random)).map { _ in
          (kinds.randomElement(using: &random) ?? "").replacing(" K", with: " k\(client)\(random.next() % 3)")
            .replacing("LONG", with: String(repeating: "x", count: 5_000))
        }
      }
      if lines[0]?.contains("MULTI") == true { lines[0]?.append("EXEC") }
      #expect(stages[0].ask(lines) == stages[1].ask(lines), "\(lines)")
    }
    let counts = stages.map { stage in
      stage.ask(1, "INFO all").matches(
        of: /cmdstat_\w+:calls=\d+|(rejected|failed)_calls=\d+|keyspace_\w+:\d+|errorstat.*/
      )
      .map { String($0.output.0) }.sorted()
    }
    #expect(counts[0] == counts[1] && counts[0].count > 30)
    for stage in stages { await stage.stop() }
  }

  @Test("a client that exceeds a limit costs the others in its step nothing")
  func limits() async throws {
    let stage = try await Stage(clients: 3, isDurable: true)
    #expect(stage.ask(0, "SET long \(String(repeating: "x", count: 2_000))") == "+OK\r\n")
    _ = try await stage.replica.propose(.set([SettingChange(.replyLimit, to: 1_024)]))
    for request in ["GETDEL long", "GET long", "MGET long"] {
      let others = request == "GETDEL long" ? ["INCR n", "DECR n"] : ["GET none", "EXISTS long"]
      let expected = request == "GETDEL long" ? ":1\r\n:0\r\n" : "$-1\r\n:1\r\n"
      let replies = stage.ask([0: others, 1: [request], 2: others])
      #expect(replies[0] == expected && replies[2] == expected)
      #expect(replies[1]?.hasSuffix("reply-limit)\r\n") == true)
    }
    await stage.stop()
  }

  @Test("a user's rights apply from the moment they change", arguments: [false, true])
  func userPermissions(isDurable: Bool) async throws {
    let stage = try await Stage(clients: 3, isDurable: isDurable)
    #expect(stage.ask(0, "ACL SETUSER ada on nopass ~* &* +@all") == "+OK\r\n")
    for client in [1, 2] { #expect(stage.ask(client, "AUTH ada any") == "+OK\r\n") }
    #expect(stage.ask([1: ["SET k v"], 2: ["GET none"]]) == [1: "+OK\r\n", 2: "$-1\r\n"])
    #expect(stage.ask(0, "ACL SETUSER ada -set -get") == "+OK\r\n")
    let replies = stage.ask([0: ["SET j v"], 1: ["SET k w"], 2: ["GET k"]])
    #expect(replies.mapValues { $0.prefix(4) } == [0: "+OK\r\n", 1: "-NOP", 2: "-NOP"])
    #expect(stage.ask(0, "ACL LOG").hasPrefix("*2\r\n"))
    #expect(stage.ask(0, "GET k") == "$1\r\nv\r\n")
    await stage.stop()
  }

  @Test("users with limited rights share a step too, but not with other users")
  func limitedUsers() async throws {
    let stage = try await Stage(clients: 4)
    #expect(stage.ask(0, "ACL SETUSER app on nopass ~app:* +@read +@write +@connection") == "+OK\r\n")
    for client in 1...3 { #expect(stage.ask(client, "AUTH app any") == "+OK\r\n") }
    let replies = stage.ask([
      1: ["SET app:a 1", "GET app:a"], 2: ["INCR app:b"], 3: ["SET other 1", "LPUSH app:c e"],
    ])
    #expect(replies[1] == "+OK\r\n$1\r\n1\r\n" && replies[2] == ":1\r\n")
    #expect(replies[3]?.hasPrefix("-NOPERM") == true && replies[3]?.hasSuffix(":1\r\n") == true)
    let (first, second) = (try await stage.revisions(of: "app:a"), try await stage.revisions(of: "app:b"))
    #expect(first.count == 1 && first == second)
    _ = stage.ask([0: ["SET both:a 1"], 1: ["SET app:d 1"]])
    let (unlimited, limited) = (try await stage.revisions(of: "both"), try await stage.revisions(of: "app:d"))
    #expect(unlimited.count == 1 && limited.count == 1 && unlimited != limited)
    await stage.stop()
  }

  @Test("a read that is too long for a step runs alone, and the others get their replies")
  func longRead() async throws {
    let stage = try await Stage(clients: 3)
    let value = Bytes(repeating: 0x78, count: 9 << 20)
    let set = KeyValueCall(
      namespace: MachineLog.namespace, arguments: [Bytes("SET".utf8), Bytes("long".utf8), value])
    _ = try await stage.replica.propose(.run([set]))
    for long in 0..<3 {
      var lines = [
        0: ["GET none", "STRLEN long"], 1: ["GET none", "STRLEN long"], 2: ["GET none", "STRLEN long"],
      ]
      lines[long] = ["BITCOUNT long"]
      let replies = stage.ask(lines)
      #expect(replies == lines.mapValues { $0.count == 1 ? ":37748736\r\n" : "$-1\r\n:9437184\r\n" })
    }
    #expect(stage.ask(0, "INFO commandstats").contains("cmdstat_get:calls=6,"))
    await stage.stop()
  }

  @Test("a client that has ended its input still gets its replies")
  func halfClosed() async throws {
    let stage = try await Stage(clients: 1, isDurable: true)
    stage.send([0: ["SET k v", "APPEND k w"]])
    stage.endInput(of: 0)
    #expect(stage.replies(to: 0, isOpen: false) == "+OK\r\n:2\r\n")
    await stage.stop()
  }

  @Test("without a majority, each request of a step gets an error, and the metrics count each client")
  func failure() async throws {
    let stage = try await Stage(clients: 3, hasMajority: false)
    let replies = stage.ask([0: ["SET a 1", "INCR a"], 1: ["DEL b"], 2: ["GET a", "GET b"]])
    let marks = replies.mapValues { String($0.split(separator: "\r\n").compactMap(\.first)) }
    #expect(marks == [0: "--", 1: "-", 2: "--"])
    let metrics = await stage.replica.metrics()
    #expect(metrics.refusedWrites + metrics.unknownWrites == 2 && metrics.pendingWrites == 0)
    await stage.stop()
  }

  @Test("two clients' writes to one key have different versions")
  func sameKey() async throws {
    let stage = try await Stage(clients: 4)
    let many = ["MSET" + (0..<400).map { " k\($0) v" }.joined()]
    _ = stage.ask([0: many, 1: ["SET k399 w"]])
    let sets = try await stage.revisions(of: "k399")
    #expect(sets.count == 2 && Set(sets).count == 2)
    #expect(stage.ask(2, "SET other u") == "+OK\r\n")
    #expect(stage.ask([2: ["SET other v"], 3: ["DEL none other"]]) == [2: "+OK\r\n", 3: ":1\r\n"])
    let changes = try await stage.revisions(of: "other")
    #expect(changes.count == 3 && Set(changes).count == 3)
    await stage.stop()
  }
}
