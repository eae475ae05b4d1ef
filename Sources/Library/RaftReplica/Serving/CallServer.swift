import Dispatch
import RaftCore
import RaftTransport

/// Serves the ``ReplicaClient``s of one replica: decides who may call, and runs the requests of all connections.
///
/// `@unchecked Sendable` because it is confined to the replica's loop.
final class CallServer: @unchecked Sendable {
  /// The size of a request from which it needs room among the large ones, and is decoded off the loop.
  static let largeBytes = 64 << 10

  private let target: any CallTarget
  /// The host owns this server.
  private(set) weak var host: ReplicaHost?
  private let options: ReplicaOptions
  private let tracer: (any CallTracer)?
  private lazy var decoding = DispatchQueue(label: "raftnode.calls")
  /// The size of the large requests that are arriving or running.
  private var reservedBytes = 0

  /// The greeting, without its view.
  private(set) lazy var greeting = CallGreeting(
    version: options.machineVersion, window: UInt32(clamping: options.sessionOutcomesMax),
    requestBytesMax: UInt32(
      clamping: min(max(options.largeCommandBytesMax, options.commandBytesMax), 1 << 32) + Self.largeBytes),
    failoverMilliseconds: UInt32(clamping: max(3 * options.electionMilliseconds, 1_000)),
    commands: options.commandSchema ?? [],
    queries: options.checksCommandFields ? target.querySchema.bytes : [])

  init(_ target: any CallTarget, host: ReplicaHost, tracer: (any CallTracer)?) {
    (self.target, self.host, self.options, self.tracer) = (target, host, host.options, tracer)
  }

  /// Returns the handler for a connection; nil unless it begins like that of a client.
  func accept(_ connection: StreamConnection, _ firstBytes: Bytes) -> (any StreamHandler)? {
    firstBytes.first == CallFrame.preface[0] ? ServedCallConnection(connection, of: self) : nil
  }

  /// Returns why a client isn't served; nil if it is. With a key, no address replaces a certificate.
  func refusal(of connection: StreamConnection) -> String? {
    guard let host, options.servesClients else {
      return "it doesn't serve clients: set servesClients in its options"
    }
    guard host.transport.isProtected else { return host.trust.refuseIfStranger(connection) }
    guard let certificate = connection.certificate else {
      return "it needs a client certificate of the cluster; see raftnode key client"
    }
    guard certificate.isForNodes || options.clientNames.contains(certificate.commonName) else {
      return "it doesn't serve the certificate \(certificate): add that name to clientNames in its options"
    }
    return nil
  }

  // MARK: - Room for large requests

  /// Makes room for a large request before its body is read. ``release(_:)`` must follow.
  func reserve(_ header: CallFrame.Header) throws(CallFailure) {
    let isCommand = header.kind == CallFrame.RequestKind.command.rawValue
    // A query is decoded on the loop.
    guard header.bodyBytes <= (isCommand ? Int(greeting.requestBytesMax) : options.commandBytesMax) else {
      throw .notExecuted(.tooLarge)
    }
    guard reservedBytes < options.requestBytesMax else { throw .notExecuted(.busy) }
    reservedBytes += header.bodyBytes
  }

  func release(_ bytes: Int) { reservedBytes -= bytes }

  // MARK: - Requests

  /// Runs a request, and completes its call exactly once.
  func run(_ request: CallRequest, as kind: CallFrame.RequestKind, _ call: ServedCall) {
    guard let host else { return call.fail(.notExecuted(.stopping)) }
    // Local sessions have no owner, so no client can close them, or take their outcomes.
    guard request.stamp.owner != 0 || ![.command, .openSession, .closeSession].contains(kind) else {
      return call.fail(.notExecuted(.unreadable))
    }
    switch kind {
    case .command: propose(request, call)
    case .read, .staleRead: read(request, isLinearizable: kind == .read, call, on: host)
    case .view: call.succeed { _ in }
    case .openSession, .closeSession:
      host.write(
        kind == .openSession ? .openSession : .closeSession, session: request.stamp,
        within: UInt64(request.milliseconds), then: { [self] in complete(call, with: $0) })
    }
  }

  private func propose(_ request: CallRequest, _ call: ServedCall) {
    guard request.stamp.session != 0 else { return call.fail(.notExecuted(.unreadable)) }
    guard request.payload.count >= Self.largeBytes, let loop = host?.loop else {
      return submit(prepare(request, call), of: request, call)
    }
    loop.offload(to: decoding) { [self] in
      let command = prepare(request, call)
      loop.async { self.submit(command, of: request, call) }
    }
  }

  private func prepare(_ request: CallRequest, _ call: ServedCall) -> Result<PreparedCommand, CallFailure> {
    call.reportingTrap { Result { () throws(CallFailure) in try target.prepare(request) } }
  }

  private func submit(
    _ prepared: Result<PreparedCommand, CallFailure>, of request: CallRequest, _ call: ServedCall
  ) {
    call.span = tracer?.begin(.propose, named: try? prepared.get().name, .server(request.trace))
    do throws(CallFailure) {
      let command = try prepared.get()
      guard let host else { throw .notExecuted(.stopping) }
      call.version = command.version
      host.write(
        command.kind, session: request.stamp, level: command.level, version: command.version,
        within: UInt64(request.milliseconds), encoded: command.operation, isSurelyReadable: true,
        command: { $0.writeRaw(command.operation) }, then: { [self] in complete(call, with: $0) })
    } catch {
      call.fail(error)
    }
  }

  private func complete(_ call: ServedCall, with result: Result<WriteResult<AnyOutcome>, WriteFailure>) {
    switch result {
    case .success(.outcome(let outcome)): call.succeed { target.encode(outcome, into: &$0) }
    case .success(.opened(let session)): call.succeed { $0.write(session) }
    case .success: call.succeed { _ in }
    case .failure(.replica(.notExecuted(.notSupportedYet))) where isRising(to: call.version):
      call.fail(.notExecuted(.notReady))
    case .failure(let failure): call.fail(CallFailure(failure))
    }
  }

  /// Returns whether the status shows a version already. A local call waits for its commit, and a client tries again.
  private func isRising(to version: Int) -> Bool {
    version > 1 && host?.running?.driver.configuration.machineVersion ?? 1 >= version
  }

  private func read(_ request: CallRequest, isLinearizable: Bool, _ call: ServedCall, on host: ReplicaHost) {
    do throws(CallFailure) {
      let (read, name) = try call.reportingTrap {
        Result { () throws(CallFailure) in try target.prepareRead(request.payload, for: call) }
      }.get()
      call.span = tracer?.begin(.read, named: name, .server(request.trace))
      host.read(read, isLinearizable: isLinearizable, within: UInt64(request.milliseconds))
    } catch {
      call.fail(error)
    }
  }
}
