import RaftJSON

/// A reason for an operator to act, or to wait.
package struct Problem: Hashable, Sendable {
  /// The code of the kind. A node of a newer version may send one that this version lacks.
  package private(set) var code = ""
  /// The address of the affected node, if there is only one.
  package var node: String?
  /// The problem, in one sentence.
  package var what = ""
  /// The way to fix it; empty if only `raftnode status` can tell.
  package var advice = ""
  /// The commands at the end of the advice, ready to paste.
  package var commands: [String] = []
  /// Whether the operator chooses one of the commands, instead of running them in order.
  package var isChoice = false

  package init() {}

  package init(
    _ kind: ProblemKind, at node: String?, _ what: String, advice: String = "", commands: [String] = []
  ) {
    (code, self.node, self.what) = (kind.rawValue, node, what)
    (self.advice, self.commands) = (advice, commands)
  }

  /// The end of the text of a ``ProblemKind/namespaceWaiting`` whose cause is in the log, and so delays all members.
  package static var slowWritesRemark: String { " That work is mostly writes, which every node runs." }

  package var kind: ProblemKind? { ProblemKind(rawValue: code) }

  /// Whether a failover has left the node behind.
  package var isOfFailover: Bool { kind == .fenced || kind == .forkUnfinished }

  /// Returns whether both have the same kind and node, whatever their words are.
  package func isSame(as other: Problem) -> Bool { code == other.code && node == other.node }
}

extension Problem: JSONRecord {
  package mutating func pass(_ fields: inout JSONFields) {
    fields.pass("code", &code)
    fields.pass("node", &node)
    fields.pass("what", &what)
    fields.pass("do", &advice)
    fields.pass("commands", &commands)
  }
}

extension [Problem] {
  /// Adds the problems from another source, except for those that are known already.
  package mutating func merge(_ others: [Problem]) {
    self += others.filter { !contains(where: $0.isSame) }
  }

  /// Removes what only follows from another problem of the same node. The advice for it would be to wait, to check a healthy
  /// disk, or to discard the data of a node with a conflict.
  package mutating func dropEffects() {
    let stranded = filter(\.isOfFailover).compactMap(\.node)
    removeAll { !$0.isOfFailover && $0.node.map(stranded.contains) == true }
    if contains(where: { $0.kind == .maxLagExceeded }) { removeAll { $0.kind == .writesFailing } }
    if contains(where: { $0.kind == .commandCrashed }) {
      removeAll { [.behind, .catchingUp, .writesFailing].contains($0.kind) }
    }
    let stopped = filter { $0.kind == .conflictingHistory }.compactMap(\.node)
    removeAll { $0.kind != .conflictingHistory && $0.node.map(stopped.contains) == true }
    // If slow writes keep clients waiting at another node too, this one's machine isn't the cause of its lag.
    let busy = filter { $0.kind == .namespaceWaiting && $0.what.hasSuffix(Problem.slowWritesRemark) }.map(
      \.node)
    removeAll { problem in problem.kind == .behind && busy.contains { $0 != problem.node } }
    let claimed = filter { $0.kind == .claimed }.compactMap(\.node)
    if !claimed.isEmpty {
      removeAll { $0.kind != .claimed && ($0.node.map(claimed.contains) ?? ($0.kind == .noLeader)) }
    }
    let stuck = filter { $0.kind == .snapshotFailing }.compactMap(\.node)
    let effects: [ProblemKind?] = [.behind, .catchingUp, .newIncarnation, .noAnswer]
    removeAll { effects.contains($0.kind) && $0.node.map(stuck.contains) == true }
  }
}
