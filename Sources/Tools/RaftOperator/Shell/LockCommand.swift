import ArgumentParser
import Dispatch
import RaftKVClient
import RaftProcess
import RaftServer
import RaftSystem
import Synchronization

/// The options of the commands that hold a key while another command runs.
struct LockAndRegisterOptions: ParsableArguments {
  @Option(name: .shortAndLong, help: "The namespace.") var namespace = "default"
  @Option(
    help: ArgumentHelp(
      "How long the lock or key outlives a crash of this machine; 1s to 1 year. (default: 10s)",
      valueName: "time"),
    transform: { try QuantityParser.milliseconds($0) })
  var ttl = 10_000
  @Option(
    help: ArgumentHelp(
      "How long to wait for processes that outlive the command. (default: 10s; 0 with --leave-running)",
      valueName: "time"),
    transform: { try QuantityParser.milliseconds($0) })
  var linger: Int?
  @Flag(help: "Don't terminate the processes that are left after --linger, such as a daemon.")
  var leaveRunning = false

  func validate() throws {
    guard (1_000...365 * QuantityParser.day).contains(ttl) else {
      throw UsageError("--ttl must be 1s to 1 year")
    }
    guard linger ?? 0 <= 365 * QuantityParser.day else { throw UsageError("--linger must be at most 1 year") }
  }
}

struct LockCommand: OperatorCommand {
  static let configuration = CommandConfiguration(
    commandName: "lock", abstract: "Run a command while holding a lock.",
    usage: "raftnode lock [<options>] <name> -- <command> ...\nraftnode lock [<options>] --show <name>",
    discussion: """
      Waits for its turn, and runs the command with the fencing token in \(tokenVariable). If the lock can't be renewed, \
      the command and all its processes get SIGTERM and then SIGKILL, before the lock can expire.
      Exits with the command's status, with 1 if --wait has passed, and with 75 if the lock was lost, or if \
      processes of the command were terminated after --linger.
      """)

  static let tokenVariable = "RAFTNODE_FENCING_TOKEN"

  @OptionGroup var node: NodeConnectionOptions
  @OptionGroup var hold: LockAndRegisterOptions
  @Option(
    help: ArgumentHelp(
      "How long to wait while another holds the lock; 0 to try once. (default: no limit)", valueName: "time"),
    transform: { try QuantityParser.milliseconds($0) })
  var wait: Int?
  @Flag(help: "Print who holds the lock, and the number of waiters. Exits with 1 if it is free.")
  var show = false
  @Argument(help: "The name of the lock.") var name: String
  @Argument(parsing: .postTerminator, help: "The command and its arguments, after --.") var command:
    [String] = []

  func validate() throws {
    guard !name.isEmpty else { throw UsageError("the name of the lock is empty") }
    guard show || !command.isEmpty else {
      throw UsageError("there is no command to run; write NAME -- COMMAND")
    }
    guard !show || command.isEmpty else { throw UsageError("--show runs no command; leave out one of them") }
  }

  func perform() throws {
    guard !show else { return try showHolder() }
    let guarded = try SupervisedProcess(command, hold)
    let access = ClientConnectionSettings(node, namespace: hold.namespace, lifetime: hold.ttl)
    try MainThreadSignalLoop.run { [name, wait, ttl = hold.ttl] foreground in
      let loss = NodeError.notInTime(
        "\(name.debugDescription): the lock is lost, because it couldn't be "
          + "renewed in time; the command was terminated"
      )
      let status = Mutex<Int32?>(nil)
      let job: @Sendable (FencingToken) async throws -> Void = { token in
        let result = try await guarded.run(in: foreground, variables: [Self.tokenVariable: "\(token)"])
        status.withLock { $0 = result }
        // After a cancellation, the store reports the loss itself, with its reason.
        guard result == nil, !Task.isCancelled else { return }
        // The release gets only a moment: the cluster is probably unreachable, and the lock expires anyway.
        DispatchQueue.global().asyncAfter(deadline: .now() + 0.25) { foreground.finish(with: .failure(loss)) }
      }
      let outcome = await Result(awaiting: {
        try await access.use { store in
          store.warnOfOutages()
          access.mentionMissingLeader()
          // Cron would send a mail for this line.
          if wait != 0, isatty(STDERR_FILENO) == 1,
            let holder = try? await LockHolderAndWaiters(of: name, in: store).holder
          {
            StandardErrorNotices.write("raftnode: waiting for \(name.debugDescription), held by \(holder)")
          }
          try await store.withLock(
            name, lease: .milliseconds(ttl), outlasting: wait.map { .milliseconds($0) },
            leaseBegan: { guarded.allow(lease: ttl, from: Int($0 / .milliseconds(1))) }, body: job)
        }
      })
      // A loss after the command's end doesn't count, or the caller would repeat a finished job.
      if let finished = status.withLock({ $0 }) { return finished }
      try outcome.get()
      throw loss
    }
  }

  private func showHolder() throws {
    let access = ClientConnectionSettings(node, namespace: hold.namespace)
    try MainThreadSignalLoop.run { [name, isJSON = node.json] _ in
      let state = try await access.use { store in
        try await access.waiting { try await LockHolderAndWaiters(of: name, in: store) }
      }
      let holder = state.holder.map { "\($0)" } ?? "a client that doesn't describe itself"
      let words = "\(state.isHeld ? "held by \(holder)" : "free"); \(state.waiterCount) waiting"
      let object = JSONLine.text([
        "type": "lock", "held": state.isHeld, "host": state.holder?.host, "pid": state.holder?.process,
        "since": state.holder?.since, "waiters": state.waiterCount,
      ])
      print(isJSON ? object : words)
      return (state.isHeld ? ExitStatus.success : .negative).rawValue
    }
  }
}
