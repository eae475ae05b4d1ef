import RaftCore

/// The size of a small world, and the number of times each kind of event may happen in it.
///
/// Messages can be delayed or lost any number of times, so the plan doesn't count those events. It doesn't
/// count the loss of writes that weren't durable before a crash either.
package struct ExplorationPlan: Sendable {
  /// A deliberate fault in the layer below the cores, used to check that the explorer finds it.
  package enum Fault: String, Sendable, CaseIterable {
    /// Disks lose votes, so a node can vote twice in a term across a restart.
    case lostVotes
    /// Disks lose entries, so an acknowledgement means nothing.
    case lostEntries
  }

  /// The number of voters, from 1 to 5.
  package var nodes = 3
  /// The maximum number of campaigns.
  package var timeouts = 2
  /// The maximum number of proposals.
  package var proposals = 2
  /// The maximum number of crashes. Each loses everything that wasn't durable.
  package var crashes = 1
  /// The maximum number of messages delivered twice. The second delivery can come at any time.
  package var doubles = 0
  /// The maximum number of messages that later ones from the same node may overtake. Only relevant if links
  /// keep the order.
  package var delays = 0
  /// Whether links keep the order of messages, as connections do, apart from ``delays`` and ``doubles``. If
  /// not, every message may overtake every other one, which makes the world about fifty times larger.
  package var keepsOrder = true
  /// The maximum number of reads.
  package var reads = 0
  /// The configuration changes that may begin, in this order.
  package var changes: [ConfigurationChange] = []
  /// The nodes that may campaign, in this order, which restricts the search. If it's empty, any node may
  /// campaign.
  package var campaigners: [NodeID] = []
  /// A deliberate fault below the cores.
  package var fault: Fault?
  /// The approximate maximum number of states to visit. Each takes 40 bytes.
  package var statesMax = 250_000_000
  /// The shortcuts that reduce the number of states to visit.
  var shortcuts = StateSpaceReduction.all

  /// Creates a plan with default values.
  package init() {}

  /// Creates one of the named plans.
  ///
  /// - Parameter name: One of ``names``.
  package init?(named name: String) {
    guard let plan = Self.named.first(where: { $0.name == name })?.plan else { return nil }
    self = plan
  }

  /// The names accepted by ``init(named:)``.
  package static var names: [String] { named.map(\.name) }

  private static let named: [(name: String, plan: ExplorationPlan)] = [
    ("quick", .quick), ("required", .required), ("overtaking", .overtaking), ("reads", .reading),
    ("earlier-term", .earlierTerm), ("double-vote", .doubleVote), ("membership", .membership),
    ("stale-read", .staleRead), ("early-acknowledgement", .earlyAcknowledgement),
    ("late-vote", .lateVote), ("lost-campaign", .lostCampaign),
  ]

  /// Two campaigns, a proposal and a crash. Takes half a second.
  package static var quick: ExplorationPlan {
    var plan = ExplorationPlan()
    plan.proposals = 1
    return plan
  }

  /// Three nodes, two campaigns, two proposals, a crash that loses everything not yet durable, a duplicated
  /// message, and any number of lost messages. Takes a few minutes.
  package static var required: ExplorationPlan {
    var plan = ExplorationPlan()
    plan.doubles = 1
    return plan
  }

  /// The same as ``required``, but with an overtaken message instead of a duplicated one.
  package static var overtaking: ExplorationPlan {
    var plan = ExplorationPlan()
    plan.delays = 1
    return plan
  }

  /// A read at any time, in two terms.
  package static var reading: ExplorationPlan {
    var plan = ExplorationPlan()
    plan.proposals = 1
    plan.crashes = 0
    plan.reads = 1
    return plan
  }

  // MARK: - Plans that reveal classic bugs

  /// Two nodes lead in turn, and overwrite the entries that open each other's terms. Finds cores that commit
  /// an entry of an earlier term by counting replicas (thesis fig. 3.7).
  package static var earlierTerm: ExplorationPlan {
    var plan = ExplorationPlan()
    plan.campaigners = [1, 2, 1, 2].map { NodeID($0) }
    plan.timeouts = 4
    plan.proposals = 0
    plan.crashes = 0
    return plan
  }

  /// A voter restarts between the requests of two candidates of the same term.
  package static var doubleVote: ExplorationPlan {
    var plan = ExplorationPlan()
    plan.proposals = 0
    return plan
  }

  /// Two leaders each remove one of four voters (scenario 45).
  package static var membership: ExplorationPlan {
    var plan = ExplorationPlan()
    plan.nodes = 4
    plan.campaigners = [1, 2, 1].map { NodeID($0) }
    plan.timeouts = 3
    plan.proposals = 0
    plan.crashes = 0
    plan.changes = [.remove(NodeID(4)), .remove(NodeID(3))]
    return plan
  }

  /// A leader receives a read without knowing what was committed before it, or after it.
  package static var staleRead: ExplorationPlan {
    var plan = ExplorationPlan()
    plan.campaigners = [1, 2].map { NodeID($0) }
    plan.proposals = 0
    plan.crashes = 0
    plan.reads = 1
    return plan
  }

  /// A deposed leader learns of a term before it receives a vote request for that term. It votes, and
  /// restarts before another candidate of the same term asks.
  package static var lateVote: ExplorationPlan {
    var plan = ExplorationPlan()
    plan.campaigners = [1, 2, 3].map { NodeID($0) }
    plan.timeouts = 3
    plan.proposals = 0
    plan.delays = 1
    plan.shortcuts.remove(.bareTerms)
    return plan
  }

  /// A candidate restarts without the state it had not yet written, and campaigns again in the same term.
  package static var lostCampaign: ExplorationPlan {
    var plan = ExplorationPlan()
    plan.campaigners = [1, 2, 2].map { NodeID($0) }
    plan.timeouts = 3
    plan.proposals = 0
    plan.shortcuts.remove(.earlySync)
    return plan
  }

  /// A follower restarts after acknowledging an entry that its leader has committed.
  package static var earlyAcknowledgement: ExplorationPlan {
    var plan = ExplorationPlan()
    plan.proposals = 0
    return plan
  }
}

/// A way to visit fewer states without missing a broken rule. Each shortcut can be turned off, so that tests
/// can compare the results.
///
/// A shortcut makes assumptions about the cores. ``StateSpaceReductionAudit`` checks them afterwards against every core
/// the search has met. If an assumption doesn't hold, the search starts again without the shortcut.
enum StateSpaceReduction: CaseIterable {
  /// A lost message is equivalent to one that is never delivered. The rules hold for a state whatever happens
  /// later, so removing the message reveals nothing new. A delivery without any effect also counts as such a
  /// loss.
  case lossByDelay
  /// Untouched nodes, to which nothing has happened yet, are interchangeable. Whichever of them is touched
  /// first, everything that follows is the same except for the names. So the search always begins with the
  /// one that has the lowest id. The protocol uses ids to break ties only between pre-votes, which aren't
  /// explored (``ExploredNode/campaign(into:)``). Everything sent so far therefore treats these nodes alike.
  case symmetry
  /// Packets that can no longer have any effect are removed (``NodeTransitionTable``).
  case inertPackets
  /// If a node rejects a vote request in the candidate's own term, the answer isn't sent. It would only keep
  /// the candidate from leading, and a lost message can have the same effect.
  case refusals
  /// Answers that only convey a higher term aren't sent. These are vote requests rejected because of the
  /// term, and the notice that the receiver's term is over.
  ///
  /// Such an answer makes its receiver a follower of the higher term, without a vote. The vote request that
  /// introduced the term has the same effect. It went to every voter, and nothing keeps it from arriving at
  /// the same moment. All it adds is a vote, in an answer that may be lost, and the receiver forgets that
  /// vote in the next term it enters. While the configuration changes, the shortcut is off, because some
  /// nodes may not have received the request.
  case bareTerms
  /// If a node doesn't lead and sends nothing before its writes are durable, its writes become durable at
  /// once.
  ///
  /// A crash that loses these writes can't be distinguished from an earlier crash, before the event that
  /// caused them, whose messages are then lost. (The node would also have sent anything that depends only on
  /// its term, provided the term is durable.)
  ///
  /// A node with slower writes merges answers to appends that wait for the same write, so some answers leave
  /// in another order. To make up for this, these answers may overtake all others.
  case earlySync

  static var all: Set<StateSpaceReduction> { Set(allCases) }

  /// The shortcuts that this one requires. Without them, a node would report state that isn't durable yet, in
  /// messages that those shortcuts leave out.
  var prerequisites: Set<StateSpaceReduction> {
    self == .earlySync ? [.inertPackets, .refusals, .bareTerms] : []
  }
}
