import RaftCore

// The leader's part in the checks: it decides when the next one is due.

/// A leader's reasons to start a check, or to wait.
struct CheckPlan: Sendable {
  /// The last request that this node has appended.
  var requested = EntryID.zero
  /// The time since which the latest check has been outdated.
  var outdatedSince: Ticks?
  /// The end of the log when the level could first have risen, and the configuration at that time.
  var raise: (after: EntryID, configuration: Configuration)?
}

extension DriverCore {
  /// The time for which a leader waits before it repeats an outdated check, and for members that haven't
  /// reached a request, in milliseconds. Members that start or join one after another then share one check.
  private var settleMilliseconds: UInt64 { min(30_000, options.checks?.intervalMilliseconds ?? 0) }

  /// Returns whether this leader may raise the level, which all members support. If not, plans the check that
  /// must pass first.
  ///
  /// Only a check counts that this leader began since then. Counter-example to any passed check: it ran before
  /// the last member was upgraded, and that member reads its old log differently now.
  mutating func isCheckedForRaise() -> Bool {
    guard enforcesChecks else { return true }
    guard let start = startOfRaise else {
      checks.plan.raise = (node.lastEntry, node.configuration)
      return false
    }
    let ledger = checks.record.ledger
    return ledger.differing == nil && ledger.complete?.entry ?? .zero > start
  }

  /// The entry after which a check must pass for the level to rise; nil unless the level is waiting for one.
  private var startOfRaise: EntryID? {
    guard let raise = checks.plan.raise, raise.after.term == node.term,
      raise.configuration == node.configuration
    else { return nil }
    return raise.after
  }

  /// Appends the request for a check.
  ///
  /// - Returns: Its index; nil if this node doesn't lead, or can't append it now.
  mutating func requestCheck(_ request: CheckRequest) -> LogIndex? {
    // Two sets of voters have no single majority.
    guard !node.configuration.isJoint else { return nil }
    let time = proposalTime
    guard let index = append(request.payload(from: id, at: time), at: time) else { return nil }
    checks.plan.requested = node.lastEntry
    checks.plan.outdatedSince = nil
    return index
  }

  /// Starts a check if this node leads and one is due.
  mutating func planCheck() {
    guard node.isLeader, lastApplied.term == node.term, lastApplied >= checks.plan.requested, !isCheckRunning
    else { return }
    if !isCheckUrgent {
      guard isCheckOutdated else {
        checks.plan.outdatedSince = nil
        return
      }
      let since = checks.plan.outdatedSince ?? now.ticks
      checks.plan.outdatedSince = since
      let wait = isLevelWaiting ? 1_000 : settleMilliseconds
      guard now.ticks >= since + Int(wait) / options.tickMilliseconds else { return }
    }
    _ = requestCheck(CheckRequest(isKept: false))
  }

  /// Whether only a passed check is missing for the level to rise.
  private var isLevelWaiting: Bool { startOfRaise != nil && checks.record.ledger.differing == nil }

  /// Whether a digest of the latest check is still to be expected.
  var isCheckRunning: Bool {
    guard let round = checks.record.ledger.latest else { return false }
    return round.answers.contains { answer in
      guard answer.digest.isEmpty, let note = note(of: answer.node) else { return false }
      return note.hashing == round.entry
        || note.applied < round.entry.index && age(of: round) < settleMilliseconds
    }
  }

  /// Returns the time since a check began, in milliseconds.
  func age(of round: CheckRound) -> UInt64 { proposalTime - min(proposalTime, round.time) }

  /// Whether the interval has passed, or the level or a member is waiting for a check.
  private var isCheckUrgent: Bool {
    let latest = checks.record.ledger.latest
    let entry = latest?.entry ?? .zero
    if let latest, age(of: latest) >= options.checks?.intervalMilliseconds ?? .max { return true }
    if isLevelWaiting, let start = startOfRaise, entry <= start { return true }
    return node.configuration.members.contains { member in
      note(of: member.id)?.wantsAfter.map { entry <= $0 && $0 <= lastApplied } ?? false
    }
  }

  /// Whether the latest check says too little: the members have changed since, or one of them has missed it or
  /// runs another version now. A member that is down, or takes no part, would miss the next one too.
  private var isCheckOutdated: Bool {
    guard let round = checks.record.ledger.latest,
      round.answers.map(\.node) == node.configuration.members.map(\.id)
    else { return true }
    return round.answers.contains { answer in
      guard let note = note(of: answer.node) else { return false }
      return answer.digest.isEmpty ? note.applied >= round.entry.index : note.version != answer.version
    }
  }
}

extension Driver {
  /// Starts a check if this node leads, for which the members keep their states for a while.
  ///
  /// - Returns: The index of its entry; nil if it can't start now.
  package mutating func requestCheck() -> LogIndex? { core.requestCheck(CheckRequest(isKept: true)) }
}
