import RaftCore
import RaftServer
import RaftTransport

extension JSONHandler {
  /// Returns the next operation that can start.
  func nextOperation() -> (number: UInt64, operation: ClientOperation)? {
    client.nextOperation { query, isLogged in
      if isLogged, LoggedReadQuery(query) == nil || replica.isCutOff { return false }
      // The estimate would read the record on the loop.
      if fetchesFirst, replica.fetch(RecordPrefetchPlan(query).records) { return false }
      return replica.inspectMachine { $0.expectsShortAnswer(to: query) } == true
    }
  }

  /// Runs a read of data in the way that the connection has chosen.
  func read(_ query: KeyValueQuery, isStale: Bool, _ number: UInt64, as author: Login) {
    let marked = author.marking(query)
    guard client.pipeline.isLogged(number) else { return read(outsideLog: marked, isStale: isStale, number) }
    let begin = connection.loop.milliseconds
    read(inLog: query, as: author) { [self] result in
      guard case .failure(let error) = result else {
        count(requestIn: query.firstNamespace, isHit: (try? result.get())?.isHit)
        return answer(
          number, isStale ? .readStale(result, age: connection.loop.milliseconds - begin) : .read(result))
      }
      guard !isOver else { return }
      // Counter-example to failing now: without a leader, a put fails, but the stale get after it has an answer.
      loggedFailure = error.reason
      client.pipeline.postpone(isStale ? .readStale(marked) : .read(marked), number)
      pumpSoon()
    }
  }

  /// Goes on with an operation that was postponed.
  func resume(_ operation: ClientOperation, _ number: UInt64) {
    switch operation {
    case .status: answer(number, .status(statusWithNotes))
    case _ where !client.pipeline.mayRetry(number):
      answer(number, .read(.failure(.notExecuted(loggedFailure))))
    case .read(let query): read(outsideLog: query, isStale: false, number)
    case .readStale(let query): read(outsideLog: query, isStale: true, number)
    default: preconditionFailure("only reads are postponed")
    }
  }

  private func read(outsideLog query: KeyValueQuery, isStale: Bool, _ number: UInt64) {
    guard isStale else {
      return read(query) { [self] in conclude(query, isStale: false, number, with: .read($0)) }
    }
    guard fetchesFirst else { return read(stale: query, number) }
    fetch(for: query) { [self] in read(stale: query, number) }
  }

  private func read(stale query: KeyValueQuery, _ number: UInt64) {
    replica.readStaleSoon(query) { [self, age = replica.ageMilliseconds] in
      conclude(query, isStale: true, number, with: .readStale($0, age: age))
    }
    clients.refreshAge(of: replica)
  }

  /// Keeps the answer to a read, or drops it and repeats the read once the client has received the earlier answers.
  @inline(__always)
  private func conclude(_ query: KeyValueQuery, isStale: Bool, _ number: UInt64, with result: ClientAnswer) {
    let isOrdered = if case .read(.success) = result { true } else { false }
    guard !isOver, client.pipeline.mustRepeat(number) || isOrdered && client.pipeline.hasOvertakenRead(number)
    else {
      count(requestIn: query.firstNamespace, isHit: result.isHit)
      return answer(number, result)
    }
    client.pipeline.postpone(isStale ? .readStale(query) : .read(query), number)
    pumpSoon()
  }

  private func read(
    inLog query: KeyValueQuery, as author: Login,
    then handler: @escaping (Result<KeyValueAnswer, ReplicaError>) -> Void
  ) {
    guard var read = LoggedReadQuery(query) else {
      preconditionFailure("only queries that the log can hold join it")
    }
    read.rank = UInt8(clamping: client.pipeline.loggedReadCount)
    propose(author.marking(read.command)) { [read] result in
      switch result {
      // If the client tries again, the node knows that the answer is long.
      case .success(let outcome):
        handler(read.answer(in: outcome).map { .success($0) } ?? .failure(.notExecuted(.busy)))
      // A read has no effect, whether or not it has run.
      case .failure(let error): handler(.failure(.notExecuted(error.reason)))
      }
    }
  }

  /// Determines the first revision for a watch. If the client names none, it's the one after all acknowledged
  /// changes.
  ///
  /// The node always catches up first. Counter-example: a client resumes its watch on a node that has just
  /// started, and that has not applied the changes yet that the client has already seen. The node would
  /// assume that the client's position belongs to another cluster's history.
  func begin(_ request: WatchRequest, _ number: UInt64) {
    func end(_ result: Result<KeyValueAnswer, ReplicaError>) {
      let first = result.map { answer -> UInt64 in
        if case .position(let index) = answer { request.from ?? index + 1 } else { 1 }
      }
      var request = request
      let history = replica.history
      if let history, let from = request.from, case .success(.position(let latest)) = result {
        let isForeign =
          request.cluster.map { $0 != history.cluster.description }
          ?? history.fork?.mayHaveReplaced(from, latest: latest) ?? false
        if isForeign { request.replacement = latest + 1 }
      }
      request.cluster = history?.cluster.description
      answer(number, .watching(request, first))
    }
    let isLogged = client.pipeline.isLogged(number)
    if clients.isFullOfWatches {
      replica.raise(
        rejectionOf: "\(clients.options.watchesMax) watches",
        advice:
          "Restart it with a larger --max-watches, or let clients watch prefixes instead of single keys.")
      guard clients.makeRoom(forWatchFrom: connection.origin) else {
        statistics.requests.note(language, .other, .notExecuted)
        client.refuse(number, RequestRefusal(.busy, clients.watchLimitText))
        return pumpSoon()
      }
    }
    if isLogged { read(inLog: .position, as: .anonymous, then: end) } else { read(.position, then: end) }
  }
}

extension ClientAnswer {
  fileprivate var isHit: Bool? {
    switch self {
    case .read(.success(let answer)), .readStale(.success(let answer), _): answer.isHit
    default: nil
    }
  }
}

extension KeyValueAnswer {
  /// Whether a key had a value; nil if the answer isn't about one key.
  fileprivate var isHit: Bool? {
    switch self {
    case .value(.some): true
    case .value(.none): false
    case .found(let finding): finding.value != nil
    default: nil
    }
  }
}
