import RaftCore
import RaftKVSupport
import RaftServer
import Testing

@testable import RaftKV
@testable import RaftKVMachine

private func words(_ line: String) -> Words { Words(line.split(separator: " ").map { Bytes($0.utf8) }) }

@Suite("What Sentinel clients, Cluster clients and monitors are told")
struct TopologyTests {
  private static let addresses = ["a:1", "[::1]:2", "c:3"]

  /// Returns the view of a member. The third one is unreachable.
  private func view(of own: UInt64, leader: String? = "[::1]:2") -> RedisClusterTopology {
    var status = NodeStatus()
    status.id = NodeID(own)
    status.members = Self.addresses.enumerated().map { place, address in
      var member = NodeStatus.MemberStatus()
      (member.id, member.address) = (NodeID(UInt64(place + 1)), address)
      (member.isVoter, member.isReachable) = (true, place < 2)
      return member
    }
    return RedisClusterTopology(status, leader: leader, masterName: "shop")
  }

  private func id(_ number: Int) -> String { "000000000000000\(number)" + String(repeating: "0", count: 24) }

  private func text(_ reply: Reply) -> String {
    let lines = String(decoding: RESPWriter.encoded(reply, version: 2), as: UTF8.self).split(
      separator: "\r\n")
    return lines.filter { !$0.hasPrefix("$") }.joined(separator: " ")
  }

  @Test("a sentinel names the leader and the other members, and no replica")
  func sentinel() {
    func ask(_ line: String, leader: String? = "[::1]:2") -> String {
      text(SentinelCommand(topology: view(of: 1, leader: leader)).reply(to: words("SENTINEL " + line)))
    }
    #expect(ask("get-master-addr-by-name shop") == "*2 ::1 2")
    #expect(
      ask("MASTER shop").hasPrefix(
        "*20 name shop ip ::1 port 2 runid \(id(2)) flags master num-slaves 0 num-other-sentinels 2 quorum 2")
    )
    #expect(ask("MASTERS") == "*1 " + ask("MASTER shop"))
    #expect(
      ask("SENTINELS shop").hasPrefix("*2 *10 name \(id(2)) ip ::1 port 2 runid \(id(2)) flags sentinel *10"))
    #expect(ask("SLAVES shop") == "*0")
    #expect(ask("GET-MASTER-ADDR-BY-NAME other") == "*-1")
    #expect(ask("MASTER other") == "-ERR No such master with that name: this node's --master-name is shop")
    #expect(ask("MASTER") == "-ERR wrong number of arguments for 'sentinel|master' command")
    #expect(ask("GET-MASTER-ADDR-BY-NAME shop", leader: nil) + ask("MASTERS", leader: nil) == "*-1*0")
  }

  @Test("as sentinels, nodes list the followers as replicas, and those say so")
  func replicas() {
    var (follower, leader) = (view(of: 1), view(of: 2))
    var roles = [ReplicationRole(topology: follower)]
    (follower.mode, leader.mode) = (.sentinel, .sentinel)
    roles += [follower, leader].map { ReplicationRole(topology: $0) }
    let expected = ["*3 master :0 *0", "*5 slave ::1 :2 connected :0", "*3 master :0 *1 *3 a 1 0"]
    #expect(roles.map { text($0.reply) } == expected)
    let list = text(SentinelCommand(topology: follower).reply(to: words("SENTINEL REPLICAS shop")))
    #expect(list.contains("\(id(1)) flags slave ") && list.contains("\(id(3)) flags s_down,slave"))
    let shards = ClusterCommand(topology: leader, isEncrypted: true).reply(to: words("CLUSTER SHARDS"))
    #expect(text(shards).contains("port :2 tls-port :2"))
  }

  @Test("all nodes describe the same shard, with the leader first")
  func cluster() {
    func ask(_ line: String, of own: UInt64 = 1, leader: String? = "[::1]:2") -> String {
      text(ClusterCommand(topology: view(of: own, leader: leader)).reply(to: words("CLUSTER " + line)))
    }
    for own: UInt64 in 1...3 {
      #expect(
        ask("SLOTS", of: own)
          == "*1 *5 :0 :16383 *4 ::1 :2 \(id(2)) *0 *4 a :1 \(id(1)) *0 *4 c :3 \(id(3)) *0")
    }
    #expect(
      ask("NODES") == """
        \(id(2)) ::1:2@2 master - 0 0 0 connected 0-16383
        \(id(1)) a:1@1 myself,slave \(id(2)) 0 0 0 connected
        \(id(3)) c:3@3 slave,fail \(id(2)) 0 0 0 disconnected

        """)
    #expect(ask("SHARDS").hasPrefix("*1 *4 slots *2 :0 :16383 nodes *3 *14 id \(id(2)) port :2 ip ::1"))
    #expect(
      ask("INFO").hasPrefix("cluster_state:ok") && ask("INFO", leader: nil).hasPrefix("cluster_state:fail"))
    #expect(ask("SLOTS", leader: nil).hasPrefix("-CLUSTERDOWN"))
    // The specification of Redis Cluster gives the checksum 0x31C3 for these digits.
    #expect(["123456789", "a{123456789}{b}"].map { ask("KEYSLOT " + $0) } == [":12739", ":12739"])
    #expect(ask("KEYSLOT {}{123456789}") != ":12739")
  }

  /// The status of the member `own`. The members `a:1` and `b:2` vote, and `c:3` and `d:4` are the standby `west`.
  private func status(of own: UInt64, leader: String?) -> NodeStatus {
    var status = NodeStatus()
    (status.id, status.leaderAddress, status.activeSite) = (NodeID(own), leader, "east")
    status.members = ["a:1", "b:2", "c:3", "d:4"].enumerated().map { place, address in
      var member = NodeStatus.MemberStatus()
      (member.id, member.address, member.site) = (
        NodeID(UInt64(place + 1)), address, place < 2 ? "east" : "west"
      )
      (member.isVoter, member.isReachable) = (place < 2, true)
      return member
    }
    return status
  }

  /// Returns the named master, and the announcement if there is one.
  private func follow(
    _ master: inout NamedMaster, _ status: NodeStatus, at now: UInt64 = 10, isCutOff: Bool = false
  ) -> String {
    let news = master.update(to: status, isCutOff: isCutOff, at: now, masterName: "m")
    return ([master.address ?? "none"] + news.filter { $0.port == .main }.map(\.text)).joined(separator: ", ")
  }

  @Test("a lost leader is named only for a while, and each new one is announced once")
  func memory() {
    var master = NamedMaster()
    let steps = ["a:1", "a:1", nil, "a:1", nil, "b:2", nil].map { follow(&master, status(of: 1, leader: $0)) }
    #expect(steps == ["a:1, m a 1 a 1", "a:1", "a:1", "a:1", "a:1", "b:2, m a 1 b 2", "b:2"])
    #expect([3_009, 3_010].map { follow(&master, status(of: 1, leader: nil), at: $0) } == ["b:2", "none"])
    #expect(follow(&master, status(of: 3, leader: "a:1"), isCutOff: true) == "none")
    #expect(follow(&master, status(of: 3, leader: "a:1")) == "a:1, m b 2 a 1")
  }

  @Test("within its own site, a node names and announces the first one that serves")
  func ownSite() {
    var (master, status) = (NamedMaster(), status(of: 4, leader: "a:1"))
    #expect(follow(&master, status.asOwnSite) == "c:3, m c 3 c 3")
    status.members[2].isReachable = false
    #expect(follow(&master, status.asOwnSite) == "d:4, m c 3 d 4")
    status.members[2].isReachable = true
    status.members[2].problems = [Problem(.knowsNoLeader, at: "c:3", "")]
    #expect(follow(&master, status.asOwnSite) == "d:4")
    #expect(follow(&master, status.asOwnSite, isCutOff: true) == "none")
  }

  @Test("a node lists only the sentinels of its own site", arguments: zip([1, 3] as [UInt64], ["b", "d"]))
  func sentinelsOfSite(own: UInt64, other: String) {
    let topology = RedisClusterTopology(status(of: own, leader: "a:1"), leader: "a:1", masterName: "m")
    let list = text(SentinelCommand(topology: topology).reply(to: words("SENTINEL SENTINELS m")))
    #expect(list.hasPrefix("*1 ") && list.contains(" ip \(other) "))
  }

  private func user(_ rules: String) throws -> User {
    var user = User(name: [0x75])
    try user.apply(Array(words(rules)))
    return user
  }

  @Test(
    "new commands don't widen the rights of users",
    arguments: [
      ("&* +@pubsub -publish", "SPUBLISH c m", false), ("&c +@pubsub", "SPUBLISH c m", true),
      ("&c +@pubsub", "SPUBLISH d m", false), ("&c +@pubsub", "SSUBSCRIBE c d", false),
      ("+@connection -@dangerous", "SENTINEL MASTERS", true),
      ("+@connection -@dangerous", "CLUSTER SLOTS", true),
      ("~* &* +monitor", "MONITOR", true), ("~a* &* +monitor", "MONITOR", false),
      ("~* &c +monitor", "MONITOR", false), ("~* &* db=1 +monitor", "MONITOR", false),
    ])
  func userPermissions(rules: String, line: String, isAllowed: Bool) throws {
    let (userPermissions, info) = (
      UserPermissions(try user(rules)), try #require(CommandTable.command(of: words(line)))
    )
    var meter = WorkMeter()
    #expect(((try? userPermissions.check(words(line), info, in: [0x31], &meter)) != nil) == isAllowed)
  }

  @Test(
    "a rule that an older version can't read waits for its level",
    arguments: [
      ("+hset +cluster +@pubsub +client|id", 2), ("+sentinel", 6), ("+cluster|slots", 6), ("+spublish", 6),
      ("+client|tracking", 7), ("+waitaof", 7),
    ])
  func levels(rules: String, level: Int) throws {
    let change = UserChange(name: [0x75], expected: 0, user: try user(rules))
    #expect(Int(KeyValueMachine.level(of: .users([change]))) == level)
  }

  @Test("monitors are limited, and get one printable line of limited length")
  func monitors() throws {
    var monitors = MonitorClients()
    #expect((0...16).count { monitors.add($0) } == 16)
    let long = Bytes(repeating: 0x61, count: 1 << 20)
    let requests = [
      Words([Bytes("MSET".utf8), [0x0D, 0x0A, 0x22, 0xFF], long, long]), words("ACL SETUSR a >secret"),
    ]
    for request in requests {
      monitors.note(request, try #require(CommandTable.command(of: request)), in: Bytes("a\nb".utf8))
    }
    let lines = monitors.takeEntries().map {
      String(decoding: $0.line(at: 1_000_002, from: "h:1"), as: UTF8.self)
    }
    #expect(lines[0].hasPrefix(#"+1.000002 [16 h:1] "MSET" "\r\n\"\xff" "aaa"#))
    #expect(
      lines[0].hasSuffix(" more bytes)\" \"... (1 more arguments)\"\r\n") && lines[0].utf8.count < 4_300)
    #expect(!lines[1].contains("secret"))
  }

  @Test("scripts can't make the list of errors grow without limit")
  func errorCodes() {
    let counts = CommandCounts()
    for number in 0..<1_000 {
      counts.note(error: String(decoding: "\(number)".utf8.map { $0 + 17 }, as: UTF8.self) + " text")
    }
    counts.note(error: "a:b\r\n")
    #expect(counts.errors.count == CommandCounts.codesMax + 1 && counts.errors.values.reduce(0, +) == 1_001)
  }
}
