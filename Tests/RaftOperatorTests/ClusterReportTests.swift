import RaftCore
import RaftJSON
import RaftServer
import Testing

@testable import RaftOperator

@Suite("Reports on unhealthy clusters")
struct ClusterReportTests {
  /// The address of a node. The cluster's voters are nodes 1, 2 and 3.
  private static func address(_ number: Int) -> String { "10.0.0.\(number):5000" }

  /// The status that node `number` reports.
  private static func view(
    _ number: Int, role: String = "follower", leader: Int? = 1, term: Int = 2, commit: Int = 50,
    unreachable: [Int] = [], store: String = "database", cluster: String? = "c1", id: String? = nil,
    members: [Int] = [1, 2, 3], more: String = "", ofMember: [Int: String] = [:], applied: Int? = nil,
    last: Int? = nil, free: Int = 90, version: String = "1", clocks: [Int: Int] = [:]
  ) throws -> NodeStatus {
    let list = members.map { member in
      #"{"id":"n\#(member)","addr":"\#(address(member))","role":"voter","reachable":\#(!unreachable.contains(member)),"#
        + #""clock_ms":\#(clocks[member] ?? 5),"store":"\#(store)"\#(ofMember[member] ?? "")}"#
    }
    let text =
      #"{"type":"status","id":"\#(id ?? "n\(number)")","addr":"\#(address(number))","role":"\#(role)","term":\#(term),"#
      + #""leader":\#(leader.map { "\"\(address($0))\"" } ?? "null"),"commit":\#(commit),"applied":\#(applied ?? commit),"#
      + #""last":\#(last ?? commit),"store":"\#(store)","version":"\#(version)","#
      + #""disk":{"free":\#(free)000000000,"bytes":100000000000},"#
      + #""cluster":\#(cluster.map { "\"\($0)\"" } ?? "null")\#(more),"members":[\#(list.joined(separator: ","))]}"#
    let reply = try #require(NodeReply(Array(text.utf8)), "\(text)")
    return try NodeStatus(reply, of: address(number))
  }

  private static func leader(_ number: Int = 1, ofMember: [Int: String] = [:]) throws -> NodeStatus {
    try view(number, role: "leader", leader: number, ofMember: ofMember)
  }

  private static func report(
    _ views: [NodeStatus], failing: [Int: NodeError.UnreachableReason] = [:], later: [NodeStatus] = []
  ) throws -> ClusterReport {
    let found = views.map { ClusterReport.AddressResult(address: $0.address, result: .success($0)) }
    let missing = failing.sorted { $0.key < $1.key }.map { number, obstacle in
      ClusterReport.AddressResult(
        address: address(number), result: .failure(.unreachable(address(number), obstacle)))
    }
    return ClusterReport(asked: try #require(views.first), findings: found + missing, later: later)
  }

  @Test("the newest level names the release that reads it")
  func newestLevel() throws {
    let view = try Self.view(1, role: "leader", members: [1], more: #","level":\#(FeatureLevel.highest)"#)
    #expect(try Self.report([view]).notesOfLevel.first?.hasSuffix("a version before 0.11.") == true)
  }

  @Test("nothing, if there are no problems")
  func well() throws {
    let report = try Self.report([try Self.view(2), try Self.leader(), try Self.view(3)])
    #expect(report.foundProblems.isEmpty)
    #expect(report.notes.isEmpty)
    #expect(report.text.hasSuffix("\nNo problems found."))
    #expect(report.leader?.address == Self.address(1))
  }

  @Test("notes name missing peers, priorities, and members that no check has compared")
  func notesOfMembers() throws {
    var (leader, check) = (try Self.leader(ofMember: [2: #","priority":3"#]), StateCheckStatus.Check())
    check.members = [.init()]
    check.members[0].id = leader.id
    var checks = StateCheckStatus()
    (checks.latest, checks.complete, checks.isRunning) = (check, check, true)
    (leader.checks, leader.lacksPeers) = (checks, true)
    let notes = try Self.report([leader, try Self.view(2), try Self.view(3)]).notes
    try #require(notes.count == 3)
    #expect(notes[0].hasSuffix("add --peers 10.0.0.1:5000,10.0.0.2:5000,10.0.0.3:5000."))
    #expect(notes[1].contains("10.0.0.1:5000 has 0, 10.0.0.2:5000 has 3"))
    #expect(notes[2].hasPrefix("10.0.0.2:5000 and 10.0.0.3:5000 joined after"))
  }

  @Test(
    "the advice to finish an upgrade names the way back, unless it is kept", arguments: [nil, 12] as [UInt8?])
  func wayBack(held: UInt8?) throws {
    var leader = try Self.view(1, role: "leader", version: "2")
    (leader.level, leader.levelHeldBackBy, leader.heldLevel) = (12, [Self.address(2)], held)
    let foundProblems = try Self.report([leader, try Self.view(2), try Self.view(3)]).foundProblems
    #expect(foundProblems.map { $0.advice.hasSuffix("add --hold-level 12.") } == [held == nil])
  }

  @Test("the advice to finish an upgrade names no level that a node refuses to hold")
  func noWayBack() throws {
    var leader = try Self.view(1, role: "leader", version: "2")
    (leader.level, leader.levelHeldBackBy) = (11, [Self.address(2)])
    let foundProblems = try Self.report([leader, try Self.view(2), try Self.view(3)]).foundProblems
    #expect(foundProblems.map { $0.advice.contains("--hold-level") } == [false])
  }

  @Test("a stale copy is known to be complete only if it has the whole log of the only voter")
  func soleVoter() throws {
    let alone = try Self.view(1, role: "leader", members: [1])
    #expect(alone.provesComplete(upTo: LogIndex(50)) && !alone.provesComplete(upTo: LogIndex(49)))
    #expect(try !Self.leader().provesComplete(upTo: LogIndex(50)))
  }

  @Test("--watch shows the clients of all nodes together, and one line per node")
  func live() throws {
    let traffic = #","traffic":{"writes":20,"reads":300,"write_us":4250,"read_us":null}"#
    let report = try Self.report(
      [
        try Self.view(1, role: "leader", more: traffic, clocks: [2: 7]),
        try Self.view(2, more: traffic, applied: 45),
      ], failing: [3: .refused])
    let lines = report.liveText.split(separator: "\n")
    #expect(lines[0] == "10.0.0.1:5000 leads in term 2; 40 writes/s, 600 reads/s")
    let words = lines[2...4].map { $0.split(separator: " ").joined(separator: " ") }
    #expect(words[0] == "10.0.0.1:5000 leader 0 20 4.2 ms 300 - 90 GB +5 ms")
    #expect(words[1] == "10.0.0.2:5000 follower 5 20 4.2 ms 300 - 90 GB +7 ms")
    #expect(words[2] == "10.0.0.3:5000 NO ANSWER - - - - - - -")
    #expect(lines[5].hasPrefix("! 10.0.0.3:5000 does not answer"))
  }

  @Test("on a narrow terminal, sentences wrap between words, and tables are cut off")
  func folding() {
    #expect(TerminalScreen.folded("! one two three", to: 9) == ["! one", " two", " three"])
    #expect(TerminalScreen.folded("ADDRESS  ROLE", to: 9) == ["ADDRESS  "])
    #expect(TerminalScreen.folded("! onetwothree", to: 4) == ["!", " one", "twot", "hree"])
    #expect(TerminalScreen.folded("short", to: 9) == ["short"])
  }

  @Test(
    "one node is gone, and the cluster continues: restart, remove or replace it; no other node may fail")
  func oneGone() throws {
    let report = try Self.report([try Self.leader(), try Self.view(2)], failing: [3: .refused])
    let finding = try #require(report.foundProblems.first)
    #expect(report.foundProblems.map(\.code) == ["no_answer"])
    #expect(finding.what == "10.0.0.3:5000 does not answer: connection refused.")
    #expect(finding.advice.contains("Start it again with the same command"))
    #expect(
      finding.commands == [
        "raftnode member remove 10.0.0.3:5000 --ip 10.0.0.1:5000",
        "raftnode member replace 10.0.0.3:5000 10.0.0.3:5000 --ip 10.0.0.1:5000",
      ])
    #expect(finding.text.hasSuffix(finding.commands.joined(separator: "\n  or\n    ")))
    #expect(report.notes == ["If one more voter fails, the cluster stops."])
  }

  @Test("a majority is gone: this comes first, and no advice needs a majority")
  func noQuorum() throws {
    let report = try Self.report(
      [try Self.view(2, role: "candidate", leader: nil)], failing: [1: .refused, 3: .refused])
    #expect(report.foundProblems.map(\.code) == ["no_quorum", "no_answer", "no_answer"])
    #expect(
      report.foundProblems[0].what
        == "1 of 3 voters answer, and 2 are needed: nothing can be written or read.")
    #expect(report.foundProblems[0].advice.contains("Get 10.0.0.1:5000 and 10.0.0.3:5000 back"))
    #expect(report.foundProblems[0].advice.contains("raftnode recover --help"))
    #expect(report.foundProblems.flatMap(\.commands).isEmpty)
  }

  @Test(
    "a majority that only the command can't ask is no outage",
    arguments: [NodeError.UnreachableReason.closed, .noConnection(seconds: 3)])
  func hiddenMajority(_ obstacle: NodeError.UnreachableReason) throws {
    let leader = try Self.view(1, role: "leader", more: #","silent_ms":20"#)
    let report = try Self.report([leader], failing: [2: obstacle, 3: obstacle])
    #expect(report.foundProblems.map(\.kind) == [.noAnswer, .noAnswer])
  }

  @Test("a majority of memory nodes has stopped: restarting them would not help, and is not suggested")
  func memoryLost() throws {
    let view = try Self.view(2, role: "candidate", leader: nil, store: "memory")
    let lost = try Self.report([view], failing: [1: .refused, 3: .refused])
    #expect(lost.foundProblems[0].advice.contains("this cluster cannot come back"))
    // Silent nodes may just be paused, and still have their data.
    let paused = try Self.report([view], failing: [1: .silent(seconds: 3), 3: .refused])
    #expect(!paused.foundProblems[0].advice.contains("cannot come back"))
  }

  @Test("an in-memory survivor is saved before it stops, even if the restarted nodes are learners already")
  func memorySurvivor() throws {
    var survivor = try Self.view(1, role: "candidate", leader: nil, store: "memory")
    let restarted = try [2, 3].map {
      try Self.view($0, role: "learner", leader: nil, store: "memory", id: "n\($0 + 2)")
    }
    for view in restarted {
      var learner = NodeStatus.MemberStatus()
      (learner.id, learner.address, learner.isVoter) = (view.id, view.address, false)
      survivor.members.append(learner)
    }
    let problems = try Self.report([survivor] + restarted).foundProblems
    let advice = try #require(problems.first { $0.kind == .noQuorum }).advice
    #expect(advice.contains("First, copy the data"))
    #expect(!problems.contains { $0.advice.contains("joins by itself") })
  }

  @Test("a frozen node, a stopped one, and one behind a broken network are told apart")
  func silences() throws {
    func advice(_ obstacle: NodeError.UnreachableReason, silence: Int) throws -> String {
      let leader = try Self.leader(ofMember: [3: #","match":50,"silent_ms":\#(silence)"#])
      return try #require(
        try Self.report([leader, try Self.view(2)], failing: [3: obstacle]).foundProblems.first
      )
      .advice
    }
    #expect(try advice(.silent(seconds: 3), silence: 9_000).contains("kill -CONT"))
    #expect(try advice(.silent(seconds: 3), silence: 10).contains("kill -CONT"))
    #expect(try advice(.noConnection(seconds: 3), silence: 9_000).contains("Its machine is off"))
    #expect(try advice(.noConnection(seconds: 3), silence: 10).contains("the leader hears from it"))
    #expect(try advice(.noAddress("unknown"), silence: 9_000).contains("remove it"))
    #expect(try advice(.refused, silence: 10).contains("end of its log"))
  }

  @Test("a node with a known reason for stopping: a full disk, another failure, or a shutdown")
  func lastWords() throws {
    func finding(_ isFailure: Bool, _ reason: String) throws -> Problem {
      let words = #","stopped":{"failed":\#(isFailure),"reason":"\#(reason)","ago_ms":5000}"#
      let views = [try Self.leader(), try Self.view(2, ofMember: [3: words])]
      return try #require(try Self.report(views, failing: [3: .refused]).foundProblems.first)
    }
    let full = try finding(true, "IO error: No space left on device")
    #expect(full.code == "disk_full")
    #expect(full.what.contains("it stopped 5 s ago, because its disk is full"))
    #expect(full.advice.hasPrefix("Free space on the disk"))
    let damaged = try finding(true, "Corruption")
    #expect(damaged.code == "store_failed")
    #expect(damaged.advice.contains("raftnode check"))
    let thrown = try finding(true, FatalFailureCause.machine.label("Bank cannot apply a command: noAccount"))
    #expect(thrown.kind == .machineFailed && !thrown.text.contains("disk") && thrown.commands.isEmpty)
    #expect(try finding(true, FatalFailureCause.tooOld.label("format 9")).kind == .tooOld)
    #expect(
      try finding(true, FatalFailureCause.machine.label("this version reads level 2")).kind == .machineFailed)
    let stopped = try finding(false, "it was told to")
    #expect(stopped.what.contains("it was shut down 5 s ago"))
  }

  @Test("nodes that cannot reach each other: which node is isolated, and in which direction")
  func partition() throws {
    let cutOff = try Self.report([
      try Self.leader(), try Self.view(2), try Self.view(3, leader: nil, unreachable: [1, 2]),
    ])
    #expect(cutOff.foundProblems.map(\.code) == ["cut_off", "knows_no_leader"])
    #expect(
      cutOff.foundProblems[0].what.hasPrefix("10.0.0.3:5000 does not reach 10.0.0.1:5000 and 10.0.0.2:5000"))
    let oneWay = try Self.report([
      try Self.leader(), try Self.view(2), try Self.view(3, unreachable: [2]),
    ])
    #expect(oneWay.foundProblems.map(\.code) == ["cut"])
    let former = try Self.report([
      try Self.leader(2), try Self.view(1, role: "leader", term: 1), try Self.view(3, leader: 2),
    ])
    #expect(former.foundProblems.map(\.code) == ["former_leader"])
  }

  @Test("no leader although a majority responds, or a leader that does not respond here")
  func noLeader() throws {
    let electing = try Self.report([
      try Self.view(1, leader: nil), try Self.view(2, leader: nil),
      try Self.view(3, role: "candidate", leader: nil),
    ])
    #expect(electing.foundProblems.map(\.code) == ["no_leader"])
    let hidden = try Self.report(
      [try Self.view(2), try Self.view(3)], failing: [1: .noConnection(seconds: 3)])
    #expect(hidden.foundProblems.map(\.code) == ["no_leader", "no_answer"])
    #expect(
      hidden.foundProblems[0].what.hasPrefix("10.0.0.1:5000 is the leader according to the other nodes"))
  }

  @Test("another process at a member's address")
  func foreignNodes() throws {
    let views = [try Self.leader(), try Self.view(2)]
    let other = try Self.report(views + [try Self.view(3, cluster: "c2")])
    #expect(other.foundProblems.map(\.code) == ["other_cluster"])
    let empty = try Self.report(
      views + [
        try Self.view(
          3, cluster: nil, id: "n9", members: [], more: #","join_obstacle":"not so","awaited":[]"#)
      ])
    #expect(empty.foundProblems.map(\.code) == ["empty_member"])
    #expect(empty.foundProblems[0].what.contains("not so"))
    #expect(
      empty.foundProblems[0].commands == [
        "raftnode member replace 10.0.0.3:5000 10.0.0.3:5000 --ip 10.0.0.1:5000"
      ]
    )
    let program = ClusterReport(
      asked: views[0],
      findings: views.map { .init(address: $0.address, result: .success($0)) } + [
        .init(address: Self.address(3), result: .failure(.unreadable(Self.address(3))))
      ])
    #expect(program.foundProblems.map(\.code) == ["no_node"])
    let refusal = NodeErrorReply(code: "login_required", message: "not trusted", outcome: "not_executed")
    let distrustful = ClusterReport(
      asked: views[0],
      findings: views.map { .init(address: $0.address, result: .success($0)) } + [
        .init(address: Self.address(3), result: .failure(.refused(refusal)))
      ])
    #expect(distrustful.foundProblems.map(\.advice).contains { $0.contains("the same --trust") })
  }

  @Test("a node outside of any cluster: which nodes it waits for, or why it may not join")
  func waiting() throws {
    let founding = try Self.view(
      1, leader: nil, term: 0, commit: 0, cluster: nil, members: [],
      more: #","awaited":["10.0.0.2:5000"]"#)
    let missing = try Self.report([founding], failing: [2: .refused])
    #expect(missing.foundProblems.map(\.code) == ["not_founded"])
    #expect(missing.foundProblems[0].advice.contains("Start 10.0.0.2:5000"))
    let refused = try Self.view(
      1, leader: nil, term: 0, commit: 0, cluster: nil, members: [],
      more: #","awaited":[],"join_obstacle":"no leader is known""#)
    #expect(try Self.report([refused]).foundProblems.map(\.code) == ["not_admitted"])
  }

  @Test("slow disks, lagging nodes, learners, and pending changes")
  func slowness() throws {
    let leader = try Self.view(
      1, role: "leader", commit: 90_000, more: #","write_ms":4000,"change":90000,"silent_ms":5000"#)
    let report = try Self.report([leader, try Self.view(2), try Self.view(3, commit: 90_000)])
    #expect(report.foundProblems.map(\.code) == ["leader_alone", "slow_disk"])
    #expect(report.notes.first == "A membership change is in progress, in entry 90000.")
  }

  @Test("a follower that lacks entries is only a problem if it still lacks as many a moment later")
  func lag() throws {
    let silent = #","match":50,"silent_ms":10"#
    func leader(_ commit: Int) throws -> NodeStatus {
      try Self.view(1, role: "leader", commit: commit, ofMember: [2: silent, 3: silent])
    }
    func report(_ first: NodeStatus, _ second: NodeStatus?) throws -> ClusterReport {
      try Self.report(
        [try leader(90_000), first, try Self.view(3, commit: 90_000)],
        later: try second.map { [$0, try leader(90_500)] } ?? [])
    }
    let caughtUp = try report(try Self.view(2, commit: 89_990), try Self.view(2, commit: 90_400))
    #expect(caughtUp.lagging.map(\.id) == [NodeID(2)])
    #expect(caughtUp.text.hasSuffix("No problems found."))
    let closer = try report(try Self.view(2, commit: 100), try Self.view(2, commit: 9_000))
    #expect(closer.foundProblems.isEmpty)
    #expect(closer.notes == ["10.0.0.2:5000 is 89900 entries behind, and is catching up."])
    let stands = try report(try Self.view(2, commit: 89_990), try Self.view(2, commit: 89_990))
    #expect(stands.foundProblems.map(\.code) == ["behind"])
    let slower = try report(try Self.view(2, commit: 100), try Self.view(2, commit: 101))
    #expect(slower.foundProblems.map(\.code) == ["behind"])
    let lost = try report(try Self.view(2, commit: 40), try Self.view(2, commit: 40))
    #expect(lost.foundProblems.map(\.code) == ["lost_entries"])
    #expect(lost.foundProblems[0].what.contains("it had confirmed entry 50, but its last one is 40"))
    let silentNow = try report(try Self.view(2, commit: 40), nil)
    #expect(silentNow.foundProblems.isEmpty)
    #expect(
      silentNow.text.hasSuffix(
        "? Not checked: whether followers catch up, no reply to the second status request from 10.0.0.2:5000."
      ))
  }

  @Test("a disk that is almost full, before a write fails, and a node that does not report its disk")
  func disks() throws {
    let full = try Self.report([try Self.leader(), try Self.view(2, free: 4), try Self.view(3, free: 6)])
    #expect(full.foundProblems.map(\.code) == ["disk_almost_full"])
    #expect(
      full.foundProblems[0].what.hasPrefix(
        "The disk of 10.0.0.2:5000 is almost full: 4000 MB of 100 GB are free.")
    )
    var silent = try Self.view(3)
    silent.space = nil
    let unknown = try Self.report([try Self.leader(), try Self.view(2), silent])
    #expect(unknown.foundProblems.isEmpty)
    #expect(unknown.text.hasSuffix("? Not checked: free disk space, not reported by 10.0.0.3:5000."))
  }

  @Test("a transfer names the new leader, once there is one")
  func transfer() {
    #expect(TransferLeadershipCommand.outcome(former: "a:1", leader: "a:1", wanted: "b:1") == nil)
    #expect(TransferLeadershipCommand.outcome(former: "a:1", leader: nil, wanted: nil) == nil)
    #expect(
      TransferLeadershipCommand.outcome(former: "a:1", leader: "b:1", wanted: nil) == "b:1 is the leader now")
    #expect(
      TransferLeadershipCommand.outcome(former: "a:1", leader: "a:1", wanted: "a:1")
        == "a:1 is the leader now")
  }

  @Test("members with different clocks, versions or stores")
  func differences() throws {
    func clocks(_ differences: [Int: Int]) throws -> [String] {
      let leader = try Self.view(1, role: "leader", clocks: differences)
      return try Self.report([leader, try Self.view(2), try Self.view(3)]).foundProblems.map(\.what)
    }
    #expect(try clocks([2: -900, 3: 900]) == [])
    #expect(try clocks([2: -61_000]) == ["The clock of 10.0.0.2:5000 is 61 s behind the others."])
    #expect(try clocks([2: 61_000, 3: 61_000]) == ["The clock of 10.0.0.1:5000 is 61 s behind the others."])
    let versions = try Self.report([
      try Self.leader(), try Self.view(2, version: "0.10.0"), try Self.view(3, version: "0.9.1"),
    ])
    #expect(versions.foundProblems.map(\.code) == ["mixed_versions"])
    #expect(
      versions.foundProblems[0].advice.hasPrefix(
        "Finish the upgrade: install 1 on 10.0.0.2:5000 and 10.0.0.3:5000"))
    var leader = try Self.leader()
    leader.members[1].store = .memory
    let stores = try Self.report([leader, try Self.view(2, store: "memory"), try Self.view(3)])
    #expect(stores.foundProblems.map(\.code) == ["mixed_stores"])
    #expect(stores.foundProblems[0].what.hasPrefix("10.0.0.2:5000 keeps its data in memory"))
  }

  @Test("a node that was started with a wrong address among its peers is named, along with the address")
  func wrongPeers() throws {
    func founder(_ number: Int, _ others: String...) throws -> NodeStatus {
      let list = ([Self.address(number)] + others).sorted().map { "\"\($0)\"" }.joined(separator: ",")
      return try Self.view(
        number, leader: nil, term: 0, commit: 0, cluster: nil, members: [],
        more: #","awaited":["10.0.0.1:5000"],"founders":[\#(list)]"#)
    }
    let views = [
      try founder(2, Self.address(1), Self.address(3)), try founder(1, Self.address(2), Self.address(33)),
      try founder(3, Self.address(1), Self.address(2)),
    ]
    let finding = try #require(try Self.report(views, failing: [33: .refused]).foundProblems.first)
    #expect(finding.code == "wrong_peers")
    #expect(finding.what.hasPrefix("10.0.0.1:5000 was started with 10.0.0.33:5000 in --peers"))
    #expect(finding.advice.hasSuffix("start it again with --peers 10.0.0.2:5000,10.0.0.3:5000."))
  }

  @Test("suggested commands go to a responding node, name one member, and are quoted for a shell")
  func commands() throws {
    #expect(Words.command("raftnode", "get", "it's", "[::1]:5000") == #"raftnode get 'it'\''s' '[::1]:5000'"#)
    let views = [try Self.view(2), try Self.leader()]
    #expect(
      try Self.report(views, failing: [3: .refused]).foundProblems[0].commands[0].hasSuffix(
        "--ip 10.0.0.1:5000"))
    // The leader was reached through a tunnel, and its own address may be unreachable from here.
    let tunnel = ClusterReport(
      asked: views[1], at: "127.0.0.1:9999",
      findings: views.map { .init(address: $0.address, result: .success($0)) } + [
        .init(address: Self.address(3), result: .failure(.unreachable(Self.address(3), .refused)))
      ])
    #expect(tunnel.foundProblems[0].commands[0].hasSuffix("--ip 127.0.0.1:9999"))
    // A former member and its replacement share an address.
    var shared = try Self.view(1, role: "leader", members: [1, 2, 3, 4])
    shared.members[3].address = Self.address(3)
    shared.members[3].isVoter = false
    let ambiguous = try Self.report([shared, try Self.view(2)], failing: [3: .refused])
    #expect(ambiguous.foundProblems[0].commands[0] == "raftnode member remove n3 --ip 10.0.0.1:5000")
  }

  @Test("every problem and its fix take one line each, and programs can read both")
  func form() throws {
    let report = try Self.report(
      [try Self.view(2, role: "candidate", leader: nil)], failing: [1: .refused, 3: .silent(seconds: 3)])
    for finding in report.foundProblems {
      #expect(!finding.what.isEmpty && !finding.advice.isEmpty)
      #expect(!(finding.what + finding.advice + finding.commands.joined()).contains("\n"))
      #expect(report.text.contains("! \(finding.what)\n  \(finding.advice)"))
    }
    let json = try #require(NodeReply(Array(report.json().utf8)))
    #expect(json["troubles"]?.elements?.count == report.foundProblems.count)
  }
}
