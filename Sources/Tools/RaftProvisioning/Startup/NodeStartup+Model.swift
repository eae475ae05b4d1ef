import RaftCore
import RaftServer

// The inputs and outputs of ``NodeStartup``.

extension NodeStartup {
  package struct Options: Sendable {
    package var isDurable: Bool
    /// The node's own address.
    package var address = ""
    /// The addresses of the other initial nodes.
    package var peers: [String]
    /// Whether the node knows no other, and gives the members of an earlier cluster time to reach it.
    package var awaitsMembers = false
    /// Where the provision file sends the node's backups.
    package var destination: String?
    /// Whether an empty node waits for as long as it can't list that destination.
    package var requiresListing = false
    package var source: Source?
    /// The data of another program in the node's directory, beside which it starts no cluster.
    package var foreignData: Problem?

    package init(isDurable: Bool, peers: [String]) { (self.isDurable, self.peers) = (isDurable, peers) }

    /// In-memory nodes can't restore, so they never wait.
    var listsBeforeBootstrap: Bool { isDurable && destination != nil }
  }

  /// The backup of `--restore-from`.
  package struct Source: Sendable {
    let name: String
    /// The name and the point in time.
    let text: String
    /// Whether it is whatever is newest in a destination.
    let isOpenEnded: Bool

    package init(name: String, text: String, isOpenEnded: Bool) {
      (self.name, self.text, self.isOpenEnded) = (name, text, isOpenEnded)
    }
  }

  /// What the data directory keeps of earlier starts.
  package struct Directory: Sendable {
    /// Whether it holds a restored cluster that the other initial nodes have yet to join.
    package var isRestored = false
    /// Whether its cluster has started empty, and no listing has succeeded since.
    package var isUnlisted = false
    /// The last text of ``Step/saveOrigin(_:)``.
    package var origin: String?
    /// The record of the last ``Step/saveFirstNode(_:)``.
    package var firstNode: FirstNodeRecord?
    /// Whether an in-memory node has left its list of members to this durable one.
    package var hasMemberFile = false

    package init() {}
  }

  /// What the replica knows about its cluster.
  package struct ClusterState: Sendable {
    /// The cluster's ID; nil while the node is in none.
    package var id: ClusterID?
    /// Whether all initial nodes are empty, and it is this node's turn to bootstrap.
    package var isBootstrapDue = false
    /// Whether the node has bootstrapped the cluster in this run, rather than joined it.
    package var isInitialMember = false
    /// Whether the cluster comes from a restore or a recovery. Only a leader tells, so it is nil without one.
    package var isSuccessor: Bool?
    /// The addresses of the voters.
    package var voters: [String] = []
    /// The addresses of all members.
    package var members: [String] = []
    /// The addresses of all initial members, if the node has bootstrapped the cluster with them in this run.
    package var bootstrappedMembers: [String] = []
    /// The address of a node that has dialed this one as a member of another cluster.
    package var claimant: String?

    package init() {}
  }

  package enum Step: Hashable, Sendable {
    /// List the destination, and answer with ``Answer/obstacle(_:)``.
    case findObstacle
    /// List the destination, and answer with ``Answer/earlierBackups(_:)``.
    case findEarlierBackups(besides: ClusterID)
    /// Answer with ``Answer/sourceCluster(_:)``.
    case findSourceCluster
    /// Restore into a draft, and answer with ``Answer/restored`` or ``Answer/restoreFailed``.
    case restore
    case discardDraft
    /// Stop the empty replica, and start one on the draft.
    case restartRestored
    case removeMemberFile
    /// Serve nobody from now on.
    case yieldToClaim
    case saveFirstNode(FirstNodeRecord)
    case bootstrap
    case stop
    /// Permit the nodes at these addresses to join.
    case admit([String])
    /// Clear ``Directory/isRestored``, and let the node become ready.
    case finishRestore
    case saveOrigin(String)
    /// Store ``Directory/isUnlisted``.
    case markUnlisted(Bool)
    /// Report a problem for some time, or until it is cleared.
    case raise(Problem, milliseconds: UInt64? = nil)
    case clear(ProblemKind)
    case notice(String)
    case warning(String)

    static func warning(_ problem: Problem) -> Step { .warning("\(problem.what) \(problem.advice)") }
  }

  package enum Answer: Sendable {
    /// The backups that speak against a bootstrap.
    case obstacle(Result<Problem?, ListingFailure>)
    /// The warning about backups beside which the cluster has started empty.
    case earlierBackups(Result<Problem?, ListingFailure>)
    /// The ID of the cluster whose data a restore would take; nil if that isn't clear.
    case sourceCluster(String?)
    case restored
    case restoreFailed
  }

  package struct ListingFailure: Error {
    static let timeout = Self("it has not answered within \(RepeatedRequest.timeout / 1_000) s")

    let reason: String

    package init(_ reason: String) { self.reason = reason }
  }
}
