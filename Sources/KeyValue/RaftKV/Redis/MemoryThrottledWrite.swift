import RaftCore
import RaftServer

/// A write that the state machine has postponed, because earlier ones have created much data.
///
/// While the machine postpones such writes, one at a time runs as ``CallListFlags/retry``. Afterwards, all others run at once.
///
/// A write that would have to queue first runs as a ``CallListFlags/trial``. Otherwise, an `EXPIRE` would wait a minute for a hundred
/// clients that create 50 MB each.
final class MemoryThrottledWrite {
  private let calls: [KeyValueCall]
  private let watched: [WatchedKey]
  private let marks: CallListFlags
  private let client: RESPHandler
  private let login: Login
  private let terms: RequestClientAndStartTime
  private var hadTrial = false

  init(_ calls: [KeyValueCall], watched: [WatchedKey], marks: CallListFlags, of client: RESPHandler) {
    (self.calls, self.watched, self.marks, self.client) = (calls, watched, marks, client)
    login = client.client.state.session.login
    terms = RequestClientAndStartTime(client.source(in: client.namespace), since: client.writeStart)
  }

  /// Proposes the write again in its turn. Its client gets the outcome, or an error at its deadline.
  ///
  /// - Parameter hasLostRetry: Whether its retry was postponed, because another node has used up the room. It then keeps its
  ///   position, or has its trial. Otherwise, a small write could keep losing its turn to the large ones of that node.
  func requestTurn(hasLostRetry: Bool = false) {
    guard !client.isOver else { return }
    let isRetry = hadTrial || !hasLostRetry && client.admission.admits(.retry, of: client.admissionNumber)
    var request = AdmissionRequest(isRetry ? .retry : .trial, bytes: calls.bytes)
    request.keepsPosition = hasLostRetry && isRetry
    client.admission.request(request, on: terms) { [self] verdict in
      switch verdict {
      case .failure(let error):
        client.noteFailure()
        client.answered(.failure(error))
      case .success(let grant) where client.limiter.conditions.isPostponing:
        propose(as: isRetry ? .retry : .trial, holding: grant)
      case .success(let grant):
        client.admission.release(grant)
        propose(as: [], holding: nil)
      }
    }
  }

  private func propose(as further: CallListFlags, holding grant: AdmissionGate.Grant?) {
    var command = KeyValueCommand.run(calls, watched: watched, marks: marks.union(further))
    if further == .retry, command.mayGrowData, let ceiling = client.limiter.growthCeiling {
      command = .retry(calls, watched: watched, marks: marks, ceiling: ceiling)
    }
    hadTrial = hadTrial || further == .trial
    client.propose(login.marking(command), since: terms.start) { [self] outcome in
      if let grant { client.admission.release(grant) }
      guard RESPHandler.isPostponed(outcome) else { return client.answered(outcome) }
      requestTurn(hasLostRetry: further == .retry)
    }
  }
}
