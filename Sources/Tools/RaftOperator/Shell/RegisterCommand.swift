import ArgumentParser
import Dispatch
import RaftCore
import RaftKVClient
import RaftProcess
import RaftSystem

struct RegisterCommand: OperatorCommand {
  static let configuration = CommandConfiguration(
    commandName: "register", abstract: "Keep a key alive while a command runs.",
    usage: "raftnode register [<options>] <key> <value> -- <command> ...",
    discussion: """
      Sets the key, and renews it while the command runs. It deletes the key when the command exits, and before it passes on \
      SIGTERM or SIGINT. The command keeps running through an outage of the cluster. Exits with the command's status, \
      or with 75 instead of 0 if the service was healthy, but the key could never be set.
      """)

  @OptionGroup var node: NodeConnectionOptions
  @OptionGroup var hold: LockAndRegisterOptions
  @Option(
    help: ArgumentHelp(
      "A health check, as a shell command. The key exists only while it exits with 0 within --ttl.",
      valueName: "line"))
  var check: String?
  @Option(
    help: ArgumentHelp(
      "The pause between two health checks; 10ms to 1 day. (default: 1s)", valueName: "time"),
    transform: { try QuantityParser.milliseconds($0) })
  var checkInterval: Int?
  @Argument(help: "The key.") var key: String
  @Argument(help: "The value, as for put.") var value: String
  @Argument(parsing: .postTerminator, help: "The command and its arguments, after --.") var command: [String]

  func validate() throws {
    guard !command.isEmpty else { throw UsageError("there is nothing to run; write KEY VALUE -- COMMAND") }
    guard PutCommand.json(of: value) != Bytes("null".utf8) else {
      throw UsageError("the value is null, which reads like an absent key; give another one")
    }
    guard check?.allSatisfy(\.isWhitespace) != true else { throw UsageError("--check is empty") }
    guard check != nil || checkInterval == nil else { throw UsageError("--check-interval needs --check") }
    guard (10...QuantityParser.day).contains(checkInterval ?? 10) else {
      throw UsageError("--check-interval must be 10ms to 1 day")
    }
  }

  func perform() throws {
    // A note that nobody reads must not end the service.
    signal(SIGPIPE, SIG_IGN)
    let guarded = try SupervisedProcess(command, hold)
    let access = ClientConnectionSettings(node, namespace: hold.namespace, lifetime: hold.ttl)
    let health = try check.map {
      try RegisteredServiceHealthCheck(line: $0, interval: checkInterval ?? 1_000, timeout: hold.ttl)
    }
    try MainThreadSignalLoop.run { [key, json = PutCommand.json(of: value), ttl = hold.ttl] foreground in
      try await access.use { store in
        var registration = ServiceRegistration(key, json: json, lifetime: .milliseconds(ttl), in: store)
        if health == nil { try await access.waiting { try await registration.set() } }
        let keeper = Task { [registration] in
          await Self.keep(registration, of: key, while: health, in: foreground)
        }
        let withdraw: @Sendable () async -> Void = {
          keeper.cancel()
          _ = await keeper.value
        }
        // Otherwise, new clients would find a service that is already draining.
        foreground.beforeStop {
          await withdraw()
          DispatchQueue.global().asyncAfter(deadline: .now() + 10) {
            StandardError.write(
              "raftnode: \(key.debugDescription) stays deleted, although the command still runs")
          }
        }
        guarded.whenExited { keeper.cancel() }
        let result = await Result(awaiting: { try await guarded.run(in: foreground) })
        await withdraw()
        let status = try result.get() ?? ExitStatus.refused.rawValue
        guard status == 0, let failure = await keeper.value else { return status }
        throw NodeError.notInTime("\(key.debugDescription) was never registered: \(failure.message)")
      }
    }
  }

  /// Keeps the key while the service is healthy, until the task is cancelled. Returns the error if every attempt to set it has failed.
  private static func keep(
    _ registration: ServiceRegistration, of key: String, while health: RegisteredServiceHealthCheck?,
    in foreground: MainThreadSignalLoop
  ) async -> KeyValueError? {
    var registration = registration
    let note: @Sendable (String) -> Void = { StandardError.write("raftnode: \(key.debugDescription) \($0)") }
    let report: @Sendable (KeyValueError?) -> Void = { note(words(for: $0)) }
    guard let health else {
      await registration.keep(
        during: { while !Task.isCancelled { try? await Task.sleep(for: .seconds(86_400)) } }, report: report)
      return nil
    }
    var isReported = false
    func noteFailure(_ failure: String?) {
      guard let failure, !isReported else { return }
      note("isn't registered while its health check fails: the check \(failure)")
      isReported = true
    }
    while await health.awaitSuccess(in: foreground, report: noteFailure) {
      if isReported { note("is being registered, because its health check passes") }
      isReported = false
      var failure: String?
      await registration.keep(during: { failure = await health.awaitFailure(in: foreground) }, report: report)
      noteFailure(failure)
    }
    return registration.isSet ? nil : registration.lastFailure
  }

  private static func words(for failure: KeyValueError?) -> String {
    guard let failure else { return "is registered again" }
    return failure.code == .conditionFailed
      ? "was set by another client; it will be registered again when that value is gone"
      : "can't be renewed, but the command keeps running: \(failure.message)"
  }
}
