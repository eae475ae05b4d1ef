import RaftServer

/// Notices that a cluster has lost its users, as in-memory nodes do when all of them restart.
struct LostUsersDetector {
  /// The requirement that the node must remember across a restart.
  private(set) var saved: LoginRequirement
  /// The requirement that the users no longer meet; nil if they do.
  private(set) var lost: LoginRequirement?
  /// The life of the node's state in which ``saved`` was in force. Less than that in the same life is an operator's decision.
  private var life: Int?

  init(saved: LoginRequirement) { (self.saved, lost) = (saved, saved == .noUsers ? nil : saved) }

  /// Takes the users that the node has applied.
  ///
  /// - Parameter life: A number that changes whenever the node drops its state.
  mutating func note(_ users: UserTable, life: Int) {
    let current: LoginRequirement =
      !users.isTouched ? .noUsers : users.isDefaultUnrestricted ? .users : .login
    if current >= saved || users.isDefaultStored || life == self.life {
      (saved, lost, self.life) = (current, nil, life)
    } else {
      lost = saved
    }
  }
}
