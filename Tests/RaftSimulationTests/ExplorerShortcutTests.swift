import RaftCore
import RaftTestSupport
import Testing

@testable import RaftExplorer

@Suite("Shortcuts of the explorer", .long)
struct ExplorerShortcutTests {
  /// The facts about a set of states that must not depend on a shortcut.
  private struct Findings: Equatable {
    /// Every state of a node.
    var nodes: Set<[UInt8]> = []
    /// Every state of a node with nothing to write.
    var durableNodes: Set<[UInt8]> = []
    /// Every log on a disk.
    var disks: Set<[CompactLogEntry]> = []
    /// The leaders and the committed entries at the same time.
    var facts: Set<[UInt64]> = []
    /// The same facts without node names.
    var namelessFacts: Set<[UInt64]> = []

    init(_ plan: ExplorationPlan) throws {
      var search = try StateSpaceSearch(plan)
      let report = try search.run { _ in }
      #expect(report.isExhausted)
      #expect(search.plan.shortcuts == plan.shortcuts, "none of them was found to be wrong")
      search.forEachState { nodes, ledger in
        for node in nodes {
          self.nodes.insert(node.key)
          if !node.core.hasUnsavedChanges { durableNodes.insert(node.key) }
          disks.insert(node.disk.entries.map(CompactLogEntry.init))
        }
        let committed = ledger.committed.flatMap { [$0.entry.id.term.rawValue, $0.entry.content] }
        let terms = ledger.leaders.map(\.term.rawValue)
        facts.insert(committed + [.max] + terms + ledger.leaders.map(\.node.rawValue))
        namelessFacts.insert(committed + [.max] + terms)
      }
    }
  }

  /// Scenarios that are small enough for a full search: a crash with two candidates, one with a proposal, a
  /// repeated packet to one of two successive leaders, and an election among three nodes.
  private static let plans: [ExplorationPlan] = {
    var elections = ExplorationPlan()
    elections.nodes = 2
    elections.proposals = 0
    var proposal = elections
    proposal.timeouts = 1
    proposal.proposals = 1
    var double = elections
    double.crashes = 0
    double.doubles = 1
    var three = ExplorationPlan()
    three.timeouts = 1
    three.proposals = 0
    three.crashes = 0
    return [elections, proposal, double, three]
  }()

  /// Compares the findings with a shortcut to those without it, both alone and combined with the other
  /// shortcuts. Shortcuts choose one order of steps, and the order determines which node is the first to
  /// experience an event. Therefore nodes keep their names, unless the comparison is about names.
  private func compare(_ shortcut: StateSpaceReduction, _ body: (Findings, Findings) -> Void) throws {
    let independent = StateSpaceReduction.allCases.filter {
      $0 != .symmetry && !$0.prerequisites.contains(shortcut)
    }
    for var plan in Self.plans {
      for others in [shortcut.prerequisites, Set(independent).subtracting([shortcut])] {
        plan.shortcuts = others
        let long = try Findings(plan)
        plan.shortcuts.insert(shortcut)
        body(try Findings(plan), long)
      }
    }
  }

  @Test("lost messages change no node state and no fact")
  func sameNodes() throws {
    try compare(.lossByDelay) { short, long in #expect(short == long) }
  }

  @Test(
    "replies that only reject change no log and no fact",
    arguments: [StateSpaceReduction.refusals, .bareTerms])
  func sameFacts(shortcut: StateSpaceReduction) throws {
    try compare(shortcut) { short, long in
      #expect(short.disks == long.disks)
      #expect(short.facts == long.facts)
    }
  }

  @Test(
    "packets without effect, and slow writes of silent followers, lead to no new durable state or fact",
    arguments: [StateSpaceReduction.inertPackets, .earlySync])
  func sameDurableNodes(shortcut: StateSpaceReduction) throws {
    try compare(shortcut) { short, long in
      // With the shortcut, a node may not record a rejection that is never sent, and replies may overtake
      // more messages.
      #expect(short.durableNodes.isSuperset(of: long.durableNodes))
      #expect(short.disks == long.disks)
      #expect(short.facts == long.facts)
    }
  }

  @Test("events happen to the first nodes first, up to renaming")
  func sameUpToNames() throws {
    try compare(.symmetry) { short, long in
      #expect(short.disks == long.disks)
      #expect(short.namelessFacts == long.namelessFacts)
    }
  }

  @Test(
    "a faulty disk is detected with each shortcut alone, and without each",
    arguments: StateSpaceReduction.allCases
  )
  func sameViolations(shortcut: StateSpaceReduction) throws {
    for shortcuts in [
      shortcut.prerequisites.union([shortcut]), StateSpaceReduction.all.subtracting([shortcut]),
    ] {
      var plan = ExplorationPlan.doubleVote
      plan.fault = .lostVotes
      plan.shortcuts = shortcuts
      let violation = try #require(try Explorer(plan).run().violation)
      #expect(violation.rule.contains("election safety"))
    }
  }

  @Test("unordered links lead to every state that ordered ones do")
  func unordered() throws {
    for var plan in Self.plans {
      let ordered = try Findings(plan)
      plan.keepsOrder = false
      let unordered = try Findings(plan)
      #expect(ordered.nodes.isSubset(of: unordered.nodes))
      #expect(ordered.facts.isSubset(of: unordered.facts))
    }
  }

  @Test("cached transitions match the core, whatever its history")
  func tableAgrees() throws {
    var committing = 0
    for seed in 1...20 where try takeSteps(seed: UInt64(seed)) > 1 { committing += 1 }
    #expect(committing > 10)
  }

  /// Runs random steps on three cores, both directly and with cached results. Returns the number of commits.
  private func takeSteps(seed: UInt64) throws -> Int {
    var plan = ExplorationPlan()
    plan.doubles = 1
    plan.delays = 1
    plan.reads = 1
    plan.shortcuts = [.lossByDelay]
    var random = RandomSource(seed: seed)
    var table = NodeTransitionTable(plan)
    let members = (1...3).map { Member(id: NodeID($0), address: "", store: .durable) }
    let configuration = try Configuration(voters: members)
    var nodes = try members.map { try ExploredNode(id: $0.id, configuration: configuration) }
    var sites = nodes.map { table.site(of: $0) }
    var commits: Set<LogIndex> = []
    for _ in 0..<400 {
      let place = Int.random(in: 0..<3, using: &random)
      let moves = table.moves(of: sites[place])
      guard let number = moves.randomElement(using: &random) else { continue }
      let move = table.moves[number]
      // If campaigns and crashes were as likely as deliveries, nothing else could happen.
      if move.kind == .timeOut || move.kind == .crash, Int.random(in: 0..<8, using: &random) > 0 { continue }
      table.perform(move, on: &nodes[place])
      sites[place] = move.site
      table.send(move.sent, in: &sites)
      #expect(table.nodes[Int(table.node(at: sites[place]))].key == nodes[place].key)
      commits.insert(nodes[place].core.commitIndex)
    }
    return commits.count
  }
}
