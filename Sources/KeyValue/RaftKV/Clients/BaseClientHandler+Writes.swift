import RaftCore
import RaftServer
import RaftTransport

// A client's writes, from their request for a turn to their outcome.

extension BaseClientHandler {
  /// Proposes commands, after the client's previous ones are answered. If `mayShare`, and they needn't wait, they may be in
  /// one group with those of other clients.
  final func write(_ calls: [KeyValueCall], as login: Login, mayShare: Bool) {
    guard mayShare, let bytes = RequestCoalescer.sharedBytes(of: calls), !dismissesRequest(),
      limiter.admitsShared(calls),
      limiter.costs?.estimate(calls, bytes: bytes).units ?? 0 < Self.lightUnits,
      let start = admission.admitSmallWrite(of: admissionNumber)
    else { return propose(login.marking(.pipeline(calls)), for: .group) }
    (isSharingWrite, writeStart, inputWaitTicks) = (true, start, 0)
    turn.write(calls, bytes: bytes, as: login, for: self)
  }

  /// The number of requests from which a client counts as pipelining.
  static var bulkCount: Int { 8 }
  /// The work below which a write needs no turn, which is that of about eight short commands. Such writes can share a group, and
  /// a connection has only one at a time.
  private static var lightUnits: Int { 80 << 10 }

  /// Returns the work of a write that must take its namespace's turn; nil for any other.
  @inline(__always)
  private func estimate(_ command: KeyValueCommand, bytes: Int) -> MeasuredCommandCosts.Estimate? {
    guard let work = limiter.costs?.estimate(command, bytes: bytes) else { return nil }
    return work.units >= Self.lightUnits || isPipelining ? work : nil
  }

  /// The place where the result of a write goes. The frequent cases need no closure, and so no allocation.
  enum WriteResultRecipient {
    /// ``BaseClientHandler/answered(_:sharedFrom:at:)``.
    case group
    /// ``BaseClientHandler/written(_:for:)``, with this number.
    case request(UInt64)
    case handler((Result<KeyValueOutcome, ReplicaError>) -> Void)
  }

  private func pass(_ result: Result<KeyValueOutcome, ReplicaError>, to recipient: WriteResultRecipient) {
    switch recipient {
    case .group: answered(result)
    case .request(let number): written(result, for: number)
    case .handler(let handler): handler(result)
    }
  }

  final func propose(
    _ command: KeyValueCommand, since start: Ticks? = nil,
    then handler: @escaping (Result<KeyValueOutcome, ReplicaError>) -> Void
  ) {
    propose(command, since: start, for: .handler(handler))
  }

  /// Proposes a command when it's this client's turn. The handler stays alive until the answer arrives, which
  /// always happens.
  ///
  /// - Parameter start: The ``writeStart`` of a write that is proposed again, so that it keeps its deadline.
  final func propose(
    _ command: KeyValueCommand, once stamp: SessionStamp = .none, since start: Ticks? = nil,
    for recipient: WriteResultRecipient
  ) {
    guard !dismissesRequest() else { return pass(.failure(.notExecuted(.noLeader)), to: recipient) }
    let size = command.payloadBytes
    let work = estimate(command, bytes: size)
    guard size <= AdmissionRequest.smallBytesMax, start == nil, work == nil,
      limiter.admitsAll(in: command.firstNamespace), let now = admission.admitSmallWrite(of: admissionNumber)
    else {
      return proposeInTurn(command, of: size, work: work, once: stamp, since: start, for: recipient)
    }
    (writeStart, inputWaitTicks) = (now, 0)
    submit(command, once: stamp, on: nil, holding: nil, for: recipient)
  }

  @inline(never)
  private func proposeInTurn(
    _ command: KeyValueCommand, of size: Int, work: MeasuredCommandCosts.Estimate?, once stamp: SessionStamp,
    since start: Ticks?,
    for recipient: WriteResultRecipient
  ) {
    // Every replica holds the request and its values before the command can be rejected.
    if size > 1 << 20, 2 * size > (replica.shortcuts as? KeyValueFastPaths)?.commandBytesMax ?? .max {
      // An earlier copy of a session's write may have run.
      return pass(.failure(stamp == .none ? .notExecuted(.tooLarge) : .unknown(.tooLarge)), to: recipient)
    }
    writeStart = start ?? requestStart
    endInputWait()
    // A write that travels in parts asks for its own turn later. Here it only stays behind the client's earlier writes.
    let isMedium = (size > AdmissionRequest.smallBytesMax || work != nil) && size <= replica.commandBytesMax
    var request = AdmissionRequest(isMedium ? .mediumWrite : .smallWrite, bytes: size)
    let addsData = limiter.makesRoom(for: command)
    // A postponed write may hold the node's only retry, for which other namespaces wait.
    (request.addsData, request.keepsPosition) = (addsData, start != nil)
    let terms = RequestClientAndStartTime(source(in: command.firstNamespace), since: writeStart)
    if isMedium, let work {
      request.work = TenantCharge(tenant: terms.source.tenant, units: work.units)
      request.isDeadlinePausing = work.isMeasured
    }
    admission.request(request, on: terms) { [self] verdict in
      switch verdict {
      case .failure(let error):
        noteFailure()
        pass(.failure(error), to: recipient)
      // An earlier copy of a session's write may have run.
      case .success(let grant) where addsData && stamp != .none && limiter.isFull && !limiter.spares(command):
        admission.release(grant)
        pass(.failure(.unknown(.dataFull)), to: recipient)
      case .success(let grant): submit(command, once: stamp, on: terms, holding: grant, for: recipient)
      }
    }
  }

  /// Proposes a command that has been admitted.
  private func submit(
    _ command: KeyValueCommand, once stamp: SessionStamp, on terms: RequestClientAndStartTime?,
    holding grant: AdmissionGate.Grant?,
    for recipient: WriteResultRecipient
  ) {
    // Earlier commands may have filled the data since this one was read. For a session's write, an earlier
    // copy may have run.
    guard !isOver, let command = stamp == .none ? limiter.admissible(command) : command else {
      if let grant { admission.release(grant) }
      return pass(.failure(.notExecuted(isOver ? .stopping : .dataFull)), to: recipient)
    }
    if let reclaimer {
      let write = FollowedWrite(of: self, reclaimer) { [self] result in
        if let grant { admission.release(grant) }
        if case .failure = result { noteFailure() } else { claimOutcome() }
        pass(result, to: recipient)
      }
      return write.submit(command)
    }
    replica.submit(command, once: stamp, for: 1, within: nil, on: terms) { [self] in
      let result = KeyValueReplica.outcome(in: $0)
      claimOutcome()
      if let grant { admission.release(grant) }
      if case .failure = result { noteFailure() }
      pass(result, to: recipient)
    }
  }
}
