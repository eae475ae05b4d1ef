import RaftCore
import RaftServer
import RaftTransport

/// A BLPOP or BRPOP whose element returns to its list if the client has given up before the command ran.
///
/// Counter-example to forgetting a pop at its deadline: a leader appends the pops of ten workers, and loses its majority. The
/// workers reconnect, the majority returns and commits the entries, and ten jobs are gone. A Redis that stops loses none.
///
/// `@unchecked Sendable`: confined to the node's loop.
final class ReturnablePop: @unchecked Sendable {
  /// The time for which the node waits for the outcome.
  private static let patienceMilliseconds: UInt64 = 3_600_000
  /// The time after which a client that has ended its input counts as gone. Before, it may be a script that still reads.
  private static let readingMilliseconds: UInt64 = 1_000

  private let handler: RESPHandler
  private let call: KeyValueCall
  private let login: Login
  /// The command that undoes the pop.
  private let push: String
  private let start: UInt64
  private var timer: LoopTimer?
  private var isAbandoned = false

  /// Returns nil unless the calls are a single such command, which can be sent at once, and which its user may undo. Otherwise, the
  /// long wait for its outcome would let a pop run hours later that the usual deadline withdraws.
  init?(_ calls: [KeyValueCall], as login: Login, of handler: RESPHandler) {
    guard handler.clients.settings.cluster().outageReplies == .loading, calls.count == 1,
      let name = calls[0].info?.name, name == "blpop" || name == "brpop",
      RequestCoalescer.sharedBytes(of: calls) != nil, !handler.dismissesRequest(),
      handler.replica.canReachLeader,
      case let push = name == "blpop" ? "LPUSH" : "RPUSH", Self.allows(push, after: calls[0], handler),
      let admitted = handler.admission.admitSmallWrite(of: handler.admissionNumber)
    else { return nil }
    (self.handler, call, self.login, self.push) = (handler, calls[0], login, push)
    (start, handler.writeStart) = (handler.connection.loop.milliseconds, admitted)
  }

  private static func allows(_ push: String, after pop: KeyValueCall, _ handler: RESPHandler) -> Bool {
    guard let permissions = handler.limitedPermissions else { return true }
    return pop.arguments.dropFirst().dropLast().allSatisfy { key in
      let words = Words([Bytes(push.utf8), key, []])
      guard let info = KeyValueCall(namespace: pop.namespace, arguments: [Bytes(push.utf8), key, []]).info
      else { return false }
      return permissions.denial(of: words, info, in: pop.namespace) == nil
    }
  }

  func propose() {
    timer = handler.connection.loop.schedule(after: handler.timeout) { [self] in abandon() }
    let command = login.marking(.pipeline([call]))
    handler.replica.propose(command, within: Self.patienceMilliseconds) { [self] in end(with: $0) }
  }

  private func abandon() {
    isAbandoned = true
    handler.groupEnded(.failure(.unknown(.deadline)), sharedFrom: nil)
  }

  private func end(with result: Result<KeyValueOutcome, ReplicaError>) {
    timer.take()?.cancel()
    let isLate = handler.connection.loop.milliseconds - start >= Self.readingMilliseconds
    if !isAbandoned, handler.isOver || isLate && handler.client.isInputOver { abandon() }
    guard isAbandoned else { return handler.groupEnded(result, sharedFrom: nil) }
    guard case .success(.replies(let replies)) = result, case .array(let taken)? = replies.first,
      taken.count == 2,
      case .bulk(let key) = taken[0], case .bulk(let element) = taken[1]
    else { return }
    let undo = KeyValueCall(namespace: call.namespace, arguments: [Bytes(push.utf8), key, element])
    pushBack(login.marking(.run([undo])))
  }

  /// Tries again only if the push has certainly not run, because a second one would duplicate the element.
  private func pushBack(_ command: KeyValueCommand) {
    let loop = handler.connection.loop
    handler.replica.propose(command, within: Self.patienceMilliseconds) { [self] result in
      guard case .failure(.notExecuted(let reason)) = result, reason != .stopping,
        loop.milliseconds - start < Self.patienceMilliseconds
      else { return }
      loop.schedule(after: 100) { [self] in pushBack(command) }
    }
  }
}
