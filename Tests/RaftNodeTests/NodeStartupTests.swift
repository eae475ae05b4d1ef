import RaftCore
import RaftProvisioning
import RaftServer
import Testing

@Suite("The decision of a starting node")
struct NodeStartupTests {
  /// A node whose looks return only the steps that change something, without lines of the log and the origin.
  private struct Node {
    var startup: NodeStartup
    var cluster = NodeStartup.ClusterState()
    var now: UInt64 = 0

    init(restores: Bool = false, requiresListing: Bool = false, in directory: NodeStartup.Directory = .init())
    {
      var options = NodeStartup.Options(isDurable: true, peers: ["b:1", "c:1"])
      options.address = "a:1"
      (options.destination, options.requiresListing) = ("s3://bucket", requiresListing)
      if restores { options.source = .init(name: "saved", text: "saved", isOpenEnded: false) }
      startup = NodeStartup(options, in: directory)
      cluster.isBootstrapDue = true
    }

    mutating func enter(isInitial: Bool) {
      (cluster.id, cluster.isBootstrapDue, cluster.isInitialMember) = (ClusterID(7), false, isInitial)
    }

    mutating func have(voters: [String]) { (cluster.members, cluster.voters) = (voters, voters) }

    mutating func look(_ answer: NodeStartup.Answer? = nil, after milliseconds: UInt64 = 0) -> [String] {
      now += milliseconds
      return startup.look(at: cluster, after: answer, now: now).compactMap { step in
        switch step {
        case .notice, .warning, .saveOrigin: nil
        case .raise(let problem, _): "raise \(problem.code)"
        case .clear(let kind): "clear \(kind.rawValue)"
        case .saveFirstNode(let record): "save \(record.text)"
        case .findEarlierBackups: "findEarlierBackups"
        default: "\(step)"
        }
      }
    }
  }

  private let denied = Result<Problem?, NodeStartup.ListingFailure>.failure(.init("access is denied"))
  private let backups = Problem(.bootstrapWaits, at: nil, "There are backups.")

  @Test("a node lists only when its turn has come, and an old listing permits no bootstrap")
  func turn() {
    var node = Node()
    node.cluster.isBootstrapDue = false
    #expect(node.look() == [])
    node.cluster.isBootstrapDue = true
    #expect(node.look() == ["findObstacle"])
    node.cluster.isBootstrapDue = false
    #expect(node.look(.obstacle(.success(nil))) == [])
    node.cluster.isBootstrapDue = true
    #expect(node.look(after: 5_000) == ["findObstacle"])
    #expect(node.look(.obstacle(.success(nil))) == ["bootstrap"])
  }

  @Test("backups that were seen hold a node through an outage, until it joins a cluster")
  func seenBackups() {
    var node = Node()
    #expect(node.look() == ["findObstacle"])
    #expect(node.look(.obstacle(.success(backups))) == ["raise bootstrap_waits"])
    #expect(node.look(after: 5_000) == ["findObstacle"])
    #expect(node.look(after: 15_000) == [])
    #expect(node.look(.obstacle(denied)) == [])
    node.enter(isInitial: false)
    #expect(node.look() == ["clear bootstrap_waits"])
    #expect(node.startup.pause == nil)
  }

  @Test("with --start-empty, a node bootstraps without a listing, and reports that until one succeeds")
  func unlisted() {
    var node = Node()
    #expect(node.look() == ["findObstacle"])
    #expect(node.look(.obstacle(denied)) == ["bootstrap"])
    node.enter(isInitial: true)
    #expect(node.look() == ["raise backups_unlisted", "markUnlisted(true)", "findEarlierBackups"])
    #expect(node.look(.earlierBackups(denied)) == ["raise backups_unlisted"])
    #expect(node.look(after: 1_000) == ["findEarlierBackups"])
    #expect(node.look(.earlierBackups(.success(nil))) == ["clear backups_unlisted", "markUnlisted(false)"])
    #expect(node.startup.pause == nil)
  }

  @Test("otherwise, a node waits for a listing, however long that takes")
  func requiredListing() {
    var node = Node(requiresListing: true)
    #expect(node.look() == ["findObstacle"])
    #expect(node.look(after: 15_000) == ["raise bootstrap_waits"])
    #expect(node.look(after: 600_000) == [])
    #expect(node.look(.obstacle(.success(nil))) == ["clear bootstrap_waits", "bootstrap"])
  }

  @Test("a draft is used only if no cluster has appeared during the restore", arguments: [false, true])
  func draft(hasJoined: Bool) {
    var node = Node(restores: true)
    #expect(node.look() == ["findObstacle"])
    #expect(node.look(.obstacle(.success(nil))) == ["restore"])
    if hasJoined { node.enter(isInitial: false) }
    #expect(node.look() == [])
    #expect(node.look(.restored) == [hasJoined ? "discardDraft" : "restartRestored"])
  }

  @Test("a restored node admits the other initial nodes until they vote")
  func admission() {
    var directory = NodeStartup.Directory()
    directory.isRestored = true
    var node = Node(in: directory)
    node.enter(isInitial: false)
    node.cluster.voters = ["a:1", "b:1"]
    #expect(node.look() == [#"admit(["c:1"])"#])
    node.cluster.voters.append("c:1")
    #expect(node.look() == ["finishRestore"])
    #expect(node.startup.pause == nil)
  }

  @Test(
    "a node that has bootstrapped a cluster yields to a claim, and remembers that",
    arguments: [["a:1"], ["a:1", "b:1", "c:1"]])
  func claim(initial: [String]) {
    var options = NodeStartup.Options(isDurable: true, peers: [])
    options.address = "a:1"
    var node = Node()
    node.startup = NodeStartup(options, in: .init())
    node.enter(isInitial: true)
    node.have(voters: initial)
    node.cluster.bootstrappedMembers = initial.reversed()
    let record = "\(ClusterID(7)) \(initial.count == 1 ? "a:1" : "a:1,c:1,b:1")"
    #expect(node.look() == ["save \(record)\n"])
    #expect(node.look() == [])
    node.cluster.claimant = "s:1"
    let text = "\(record) s:1\n"
    #expect(node.look() == ["save \(text)", "yieldToClaim", "raise claimed"])
    #expect(node.look() == [])

    var (directory, replica) = (NodeStartup.Directory(), ReplicaOptions())
    directory.firstNode = FirstNodeRecord(text: text)
    node = Node(in: directory)
    node.startup.configure(&replica)
    #expect(replica.withdrawnCluster == ClusterID(7))
    node.enter(isInitial: false)
    node.have(voters: initial)
    #expect(node.look() == ["yieldToClaim", "raise claimed"])
  }

  @Test(
    "a cluster ignores a claim if it was restored, recovered or moved, has outgrown its initial members, or has a member there",
    arguments: [
      ("", ["a:1"]), ("\(ClusterID(6)) a:1 s:1", ["a:1"]), ("\(ClusterID(7)) z:1", ["a:1"]),
      ("\(ClusterID(7)) a:1", ["a:1", "b:1"]), ("\(ClusterID(7)) a:1,b:1,s:1", ["a:1", "b:1", "s:1"]),
      ("\(ClusterID(7)) a:1,b:1,s:1", ["a:1", "b:1"]), ("\(ClusterID(7)) a:1,b:1", ["a:1", "b:1", "s:1"]),
    ])
  func ignoredClaim(record: String, voters: [String]) {
    var directory = NodeStartup.Directory()
    directory.firstNode = FirstNodeRecord(text: record)
    var node = Node(in: directory)
    node.enter(isInitial: false)
    node.have(voters: voters)
    node.cluster.claimant = "s:1"
    #expect(node.look() == [])
  }

  @Test("beside the files of Redis, a node takes part in no bootstrap, but may join")
  func foreignData() {
    var (options, replica) = (NodeStartup.Options(isDurable: false, peers: []), ReplicaOptions())
    options.foreignData = backups
    var node = Node()
    node.startup = NodeStartup(options, in: .init())
    node.startup.configure(&replica)
    #expect(replica.refusesBootstrap)
    node.cluster.isBootstrapDue = false
    #expect(node.look() == ["raise bootstrap_waits"])
    node.enter(isInitial: false)
    #expect(node.look() == ["clear bootstrap_waits"])
  }

  @Test(
    "--require-backup-listing is refused where it could have no effect",
    arguments: [
      ("--store", "memory", "requires --store log or database"), ("--store", "log", "requires --provision"),
      ("-d", "--start-empty", "contradict each other"),
    ])
  func option(first: String, second: String, words: String) {
    #expect(refusal("--ip", "h:1", first, second, "--require-backup-listing")?.contains(words) == true)
  }
}
