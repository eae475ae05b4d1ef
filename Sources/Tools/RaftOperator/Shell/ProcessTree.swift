import RaftSystem

/// The processes that this one starts from now on, and all that they start.
///
/// A process group wouldn't do. Programs such as `timeout` and `setsid` leave theirs, and a command in a group of its own
/// can't share the terminal with the rest of its pipeline.
struct ProcessTree {
  /// Whether orphans stay in the tree. If not, it knows only those that ``members()`` has seen before.
  let adoptsOrphans = ChildProcessCalls.adoptOrphans()
  /// The children from before an `exec`, such as the reader of `> >(logger)`.
  private let inheritedChildren = ChildProcessCalls.all.filter { $0.parent == getpid() }.map(\.id)
  private var seen: Set<pid_t> = []

  /// Returns the processes, parents first. Otherwise, a shell whose child is killed could start its next step.
  mutating func members() -> [pid_t] {
    let all = ChildProcessCalls.all
    var children = Dictionary(grouping: all, by: \.parent)
    let own = getpid()
    var found = all.filter {
      $0.parent == own
        ? !inheritedChildren.contains($0.id) : seen.contains($0.id) && !seen.contains($0.parent)
    }.map(\.id)
    var position = 0
    while position < found.count {
      found += (children.removeValue(forKey: found[position]) ?? []).map(\.id)
      position += 1
    }
    if !adoptsOrphans { seen = Set(found) }
    return found
  }

  /// Asks all processes to end, including stopped ones.
  mutating func terminate() {
    let members = members()
    for number in [SIGTERM, SIGCONT] { for member in members { kill(member, number) } }
  }

  /// Kills the processes. Returns whether it reached any, and those that belong to another user.
  mutating func killAll() -> (hasReached: Bool, foreign: [pid_t]) {
    let members = members()
    let foreign = members.filter { kill($0, SIGKILL) != 0 && errno == EPERM }
    return (foreign.count < members.count, foreign)
  }

  /// Collects the children that have ended, each with the status that a shell would show. Returns whether any is left.
  @discardableResult
  static func reap(_ ended: (pid_t, Int32) -> Void) -> Bool {
    while true {
      var status: Int32 = 0
      let child = waitpid(-1, &status, WNOHANG)
      guard child > 0 else { return child == 0 }
      let signal = status & 0x7F
      ended(child, signal == 0 ? (status >> 8) & 0xFF : 128 + signal)
    }
  }
}
