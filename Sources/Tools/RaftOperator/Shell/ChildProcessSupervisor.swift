import RaftProcess
import RaftSystem

/// The process between `raftnode lock` or `register` and the command. It ends all processes of the command in time.
///
/// Counter-example to a timer in `raftnode lock` itself: that process is killed or stopped, the lock expires, and the
/// command runs beside that of the next holder.
struct ChildProcessSupervisor {
  /// The name in lists of processes. It differs from the program's, so that killing that by name spares the guard.
  static let name = "raft-guard"
  /// The milliseconds between SIGTERM and SIGKILL for processes that outlive the command or the caller.
  private static let grace = 5_000

  private let link: LinkToChildSupervisor
  private var tree = ProcessTree()
  private var isLinked = true
  private var terminateAt = Int.max
  private var killAt = Int.max
  /// The end of the grace; nil until the processes are to end. No renewal moves it.
  private var graceEnd: Int?
  private var unsentSignals: [Int32] = []
  private var leftovers = OrphanProcessPolicy()

  private init(_ link: LinkToChildSupervisor) { self.link = link }

  static func run(_ program: ChildCommandLine, link: LinkToChildSupervisor) -> Never {
    SystemThread.name(name)
    var own = ChildProcessSupervisor(link)
    do {
      let status = try own.supervise(program)
      // Only now, because a full pipe must not delay any signal.
      own.leftovers.report()
      if let status = own.leftovers.status(after: status) {
        link.send(.ended, Int(status))
      } else {
        link.send(.cutShort)
      }
    } catch {
      StandardError.write("raftnode: \(error)")
      link.send(.ended, Int(error.status.rawValue))
    }
    exit(ExitStatus.success.rawValue)
  }

  /// Returns when no process is left, with the command's status if it has ended by itself.
  private mutating func supervise(_ program: ChildCommandLine) throws(NodeError) -> Int32? {
    guard let signals = SignalPipe(catching: []) else { throw ChildCommandLine.systemFailure }
    takeOrders()
    guard graceEnd == nil else { return nil }
    var command: pid_t? = try program.start(as: .command, getpid())
    // The command stays in the caller's process group, with its terminal. What stops or kills that group spares the guard.
    setsid()
    // The command didn't exist yet when the terminal sent these.
    var pending = sigset_t()
    sigpending(&pending)
    unsentSignals += [SIGINT, SIGQUIT].filter { sigismember(&pending, $0) == 1 }
    var status: Int32?
    var hasTerminated = false
    while true {
      takeOrders()
      let isLate = hasTerminated || LinkToChildSupervisor.now >= terminateAt
      let hasChildren = ProcessTree.reap { child, result in
        guard child == command else { return }
        (command, status) = (nil, isLate ? nil : result)
        leftovers.commandEnded(with: status)
        link.send(.exited)
      }
      let hasOrphans = !tree.adoptsOrphans && !tree.members().isEmpty
      guard hasChildren || hasOrphans else { return status }
      if let command {
        for number in exchange(&unsentSignals, with: []) { kill(command, number) }
      } else if graceEnd != nil || LinkToChildSupervisor.now >= leftovers.deadline {
        if leftovers.mayStay, graceEnd == nil { return status }
        end(within: Self.grace)
      }
      let deadline = graceEnd.map { min($0, killAt) } ?? min(terminateAt, leftovers.deadline)
      if graceEnd != nil {
        if !hasTerminated { leftovers.noteVictims(tree.members()) }
        if LinkToChildSupervisor.now >= deadline {
          let (hasReached, foreign) = tree.killAll()
          // Otherwise, a daemon that was started through `sudo` would hold the lock for ever.
          if command == nil, !hasReached, !foreign.isEmpty {
            StandardError.write("raftnode: the command leaves processes of another user behind: \(foreign)")
            return status
          }
        } else if !hasTerminated {
          tree.terminate()
        }
        hasTerminated = true
      }
      wait(for: signals, until: deadline)
    }
  }

  private mutating func takeOrders() {
    let link = link
    isLinked = link.receive { message, number in
      switch message {
      case .terminateAt: terminateAt = number
      case .killAt: killAt = number
      case .endWithin: end(within: number)
      case .signal:
        unsentSignals.append(Int32(clamping: number))
        leftovers.note(signal: Int32(clamping: number))
      case .terminalSignal: if leftovers.hasCommandEnded { leftovers.note(signal: Int32(clamping: number)) }
      case .linger: leftovers.linger = number
      case .leaveRunning: leftovers.areWelcome = true
      case .ended, .cutShort, .exited: break
      }
    }
    if !isLinked { end(within: Self.grace) }
    if LinkToChildSupervisor.now >= terminateAt { graceEnd = graceEnd ?? killAt }
  }

  private mutating func end(within milliseconds: Int) {
    graceEnd = min(graceEnd ?? .max, LinkToChildSupervisor.now + milliseconds)
  }

  private func wait(for signals: SignalPipe, until deadline: Int) {
    var sources = [signals.descriptor, isLinked ? link.descriptor : -1].map {
      pollfd(fd: $0, events: Int16(POLLIN), revents: 0)
    }
    // The timeout of `poll` stands still while the machine sleeps, so it must be short.
    let timeout =
      deadline == .max && tree.adoptsOrphans
      ? -1 : min(max(deadline - LinkToChildSupervisor.now, 10), 100)
    poll(&sources, 2, Int32(timeout))
    _ = signals.take()
  }
}
