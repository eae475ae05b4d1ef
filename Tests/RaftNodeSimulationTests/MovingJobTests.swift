import RaftCore
import RaftJSON
import RaftKVMachine
import RaftNodeSimulation
import RaftServer
import Testing

@Suite("A worker that pops a job and then records it loses none")
struct MovingJobTests {
  private static let split = #"{"type":"site","action":"split","site":"west","namespaces":["2"]}"#
  private static let job = Reply.array([.bulk("jobs"), .bulk("first")])

  /// Node 0 is the active site, with a job in database 2. The standby's node 1 has the longest link to it.
  private func sites(roundTrip: Int) -> SimulatedCluster {
    let cluster = SimulatedCluster(hosts: 4)
    cluster.machines[0].peers = [0]
    for machine in cluster.machines.dropFirst() {
      machine.peers = []
      machine.configure = { [first = cluster.address(of: 0)] in
        ($0.site, $0.joinAddresses) = ("west", [first])
      }
    }
    cluster.link([0], [2, 3], roundTrip: 20)
    cluster.link([0], [1], roundTrip: roundTrip)
    #expect(cluster.wait(atMost: 20_000) { cluster.status(of: 1)?.members.count == 4 })
    cluster.pass(2_000)
    #expect(connect(to: 0, of: cluster).call("RPUSH jobs first") == .integer(1))
    return cluster
  }

  private func connect(to host: Int, of cluster: SimulatedCluster) -> SimulatedConnection {
    let connection = cluster.connect(to: host)
    #expect(connection.call("SELECT 2") == .ok)
    return connection
  }

  private func expectTransaction(on connection: SimulatedConnection, _ reply: Reply, _ comment: Comment) {
    #expect((0..<3).map { _ in connection.call() } == [.ok, .status("QUEUED"), .array([reply])], comment)
  }

  @Test("at the leaving site, requests at any moment of a split run once", arguments: [20, 200])
  func split(roundTrip: Int) {
    let cluster = sites(roundTrip: roundTrip)
    let moments = Array(stride(from: -200, to: 400, by: 10))
    let clients = moments.map { _ in (0..<3).map { _ in connect(to: 1, of: cluster) } }
    for (moment, clients) in zip(moments, clients) {
      #expect(clients[0].call("RPUSH jobs\(moment) first") == .integer(1))
      #expect(clients[1].call("WATCH unacked\(moment)") == .ok)
    }
    for (moment, clients) in zip(moments, clients) {
      if moment == 0 { cluster.ask(Self.split, at: 0, within: 1) }
      clients[0].post("BRPOP jobs\(moment) 0")
      clients[1].post("MULTI", "INCR unacked\(moment)", "EXEC")
      clients[2].post("LLEN jobs")
      cluster.pass(10)
    }
    for (moment, clients) in zip(moments, clients) {
      #expect(clients[0].call() == .array([.bulk("jobs\(moment)"), .bulk("first")]), "at \(moment) ms")
      expectTransaction(on: clients[1], .integer(1), "at \(moment) ms")
      #expect(clients[2].call() == .integer(1), "at \(moment) ms")
    }
    #expect(cluster.wait(atMost: 1_000) { cluster.status(of: 1)?.split?.state == .taken })
  }

  @Test("a request waits for a split that is stuck until its deadline, and keeps its watches")
  func stuck() {
    let cluster = sites(roundTrip: 20)
    let (watcher, other) = (connect(to: 1, of: cluster), connect(to: 1, of: cluster))
    #expect(watcher.call("WATCH changed") == .ok && other.call("INCR changed") == .integer(1))
    #expect(cluster.ask(Self.split, at: 0)?["data"]?.bool == true)
    cluster.crash([2, 3], isSilent: true)
    let refusal = Reply.error(#"LOADING not executed: namespace "2" is moving to the site 'west'"#)
    var began = cluster.now
    #expect(connect(to: 0, of: cluster).call("INCR changed") == refusal && cluster.now - began < 1_000)
    began = cluster.now
    #expect(other.call("INCR changed") == refusal && cluster.now - began >= 1_000)
    watcher.post("MULTI", "INCR changed", "EXEC")
    other.post("INCR changed")
    cluster.pass(300)
    #expect(cluster.ask(#"{"type":"site","action":"abandon_split","site":"west"}"#, at: 0)?["error"] == nil)
    #expect((0..<3).map { _ in watcher.call() } == [.ok, .status("QUEUED"), .null])
    #expect(other.call() == .integer(2))
  }

  @Test("a held write doesn't run once its client has gone, which may have repeated it")
  func abandoned() {
    let cluster = sites(roundTrip: 20)
    let (first, second) = (connect(to: 1, of: cluster), connect(to: 1, of: cluster))
    #expect(cluster.ask(Self.split, at: 0)?["data"]?.bool == true)
    cluster.crash([2, 3], isSilent: true)
    cluster.pass(100)
    first.post("INCR counter")
    cluster.pass(200)
    first.close()
    second.post("INCR counter")
    cluster.pass(200)
    #expect(cluster.ask(#"{"type":"site","action":"abandon_split","site":"west"}"#, at: 0)?["error"] == nil)
    #expect(second.call() == .integer(1))
    cluster.pass(200)
    #expect(second.call("GET counter") == .bulk("1"))
  }

  @Test("after a switch, the old site lets a worker record its last job, and hands out no further one")
  func switching() {
    let cluster = sites(roundTrip: 20)
    let (popper, recorder) = (connect(to: 0, of: cluster), connect(to: 0, of: cluster))
    cluster.ask(#"{"type":"site","action":"switch","site":"west"}"#, at: 0, within: 1)
    #expect(popper.call("RPUSH jobs second") == .integer(2) && popper.call("BLPOP jobs 0") == Self.job)
    #expect(
      cluster.wait(atMost: 900) { cluster.leader ?? 0 != 0 && cluster.status(of: 0)?.leaderAddress != nil })
    cluster.pass(100)
    recorder.post("MULTI", "INCR unacked", "EXEC")
    expectTransaction(on: recorder, .integer(1), "the job is recorded")
    #expect(popper.call("BLPOP jobs 0") == nil)
    cluster.pass(200)
    #expect(recorder.call("INCR unacked") == nil)
  }
}
