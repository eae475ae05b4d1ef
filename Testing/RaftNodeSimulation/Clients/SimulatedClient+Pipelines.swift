import RaftCore
import RaftJSON
import RaftKVMachine

// Pipelines whose requests depend on each other, although a node doesn't wait between them.

extension SimulatedClient {
  func orderedPipeline() -> [SimulatedRequest] {
    // Without a write, the pipeline stays out of the log.
    let onlyReads = random.oneIn(4)
    return (0...random.draw(1...(random.oneIn(8) ? 16 : 5))).flatMap { _ -> [SimulatedRequest] in
      let writes = !onlyReads && random.oneIn(2)
      guard random.oneIn(2) else { return countOwn(adding: writes ? 1 : 0) }
      switch isJSON ? 1 : random.draw(1...(writes ? 5 : 3)) {
      case 1:
        let key = random.pick(WorkloadKeys.registers)
        return (writes ? disguise(set(key)) : []) + disguise(get(key))
      case 2: return writes ? writePair() : readPairInTransaction()
      case 3: return [writes ? replaceEntry() : readEntry()]
      case 4: return watchedIncrement()
      default:
        return [random.oneIn(2) ? add("RPUSH", to: WorkloadKeys.queue) : pop(WorkloadKeys.queue, wait: 10)]
      }
    }
  }

  /// Returns a transaction that runs some commands, and then a request.
  func transaction(_ commands: [[String]] = [], endingWith request: SimulatedRequest) -> [SimulatedRequest] {
    guard case .redis(let last) = request.form else { preconditionFailure("MULTI is a command of Redis") }
    return transaction(of: commands + [last]) { answer in
      guard let items = answer.items else { return !answer.isReply && request.take(answer) }
      return items.count == commands.count + 1 && request.take(.reply(items[commands.count]))
    }
  }

  private func transaction(of commands: [[String]], _ take: @escaping (SimulatedRequestResult) -> Bool)
    -> [SimulatedRequest]
  {
    [command(["MULTI"])] + commands.map { command($0, expecting: .status("QUEUED")) }
      + [SimulatedRequest(form: .redis(["EXEC"]), take: take)]
  }

  /// Returns a request for one key as it is, as a transaction, or as a script.
  func disguise(_ request: SimulatedRequest) -> [SimulatedRequest] {
    guard case .redis(let words) = request.form, !random.oneIn(3) else { return [request] }
    guard random.oneIn(3) else { return transaction(endingWith: request) }
    let name = ["GET", "PTTL"].contains(words[0]) && random.oneIn(2) ? "EVAL_RO" : "EVAL"
    let script = [name, "return redis.call('\(words[0])', KEYS[1], unpack(ARGV))", "1"]
    return [SimulatedRequest(form: .redis(script + words.dropFirst()), take: request.take)]
  }

  /// Reads or increments the client's own counter, in one of two namespaces.
  private func countOwn(adding amount: Int) -> [SimulatedRequest] {
    let (key, database) = ("own\(number)", random.oneIn(3) ? 1 : 0)
    let take = { [timeline, counter = ownCounters[database]] (answer: SimulatedRequestResult) -> Bool in
      if answer.isReply { timeline.count(.ownCount) }
      var answer = answer == .reply(.null) ? SimulatedRequestResult.reply(.integer(0)) : answer
      if case .reply(.bulk(let digits)) = answer, let sum = Int64(String(decoding: digits, as: UTF8.self)) {
        answer = .reply(.integer(sum))
      }
      return counter.take(answer, adding: amount)
    }
    guard isJSON else {
      let requests = disguise(
        SimulatedRequest(form: .redis([amount == 0 ? "GET" : "INCR", key]), take: take))
      return database == 0 ? requests : [select(1)] + requests + [select(0)]
    }
    let convert = { (object: JSONValue) -> Reply? in
      guard let value = amount == 0 ? object["data"]?["value"] : object["value"] else { return nil }
      return value == .null ? .null : value.integer(Int64.self).map(Reply.integer)
    }
    let fields = #""namespace":"\#(database == 0 ? "default" : "1")","key":"\#(key)""#
    return [SimulatedRequest(form: .json(amount == 0 ? "get" : "incr", fields: fields, convert), take: take)]
  }

  private func select(_ database: Int) -> SimulatedRequest {
    SimulatedRequest(form: .redis(["SELECT", "\(database)"])) { $0 == .unknown || $0 == .reply(.ok) }
  }

  /// Returns an increment of the shared counter that must not run if another one has followed its read.
  private func watchedIncrement() -> [SimulatedRequest] {
    var (isWatching, old): (Bool, Int?) = (false, nil)
    let watch = SimulatedRequest(form: .redis(["WATCH", WorkloadKeys.counter])) { answer in
      isWatching = answer.isReply
      return !answer.isReply || answer == .reply(.ok)
    }
    let read = get(WorkloadKeys.counter) { value in
      if isWatching { old = value }
      return true
    }
    let exec = operation(.redis(["EXEC"]), WorkloadKeys.counter, .increment) { reply in
      guard case .array(let items) = reply, items.count == 1,
        let sum = SimulatedRequestResult.reply(items[0]).integer
      else { return nil }
      return old == nil || old == sum - 1 ? sum : nil
    }
    let write = transaction(of: [["INCR", WorkloadKeys.counter]]) {
      exec.take($0 == .reply(.null) ? .notExecuted : $0)
    }
    return [watch, read] + write
  }

  private func readPairInTransaction() -> [SimulatedRequest] {
    let read = readPair(times: 1)
    return transaction(of: WorkloadKeys.pair.map { ["GET", $0] }) { [timeline] answer in
      if answer.isReply { timeline.count(.readingTransaction) }
      return read.take(answer)
    }
  }

  /// Returns a write to the stream. It keeps one entry, so to the history it is a key with a value.
  private func replaceEntry() -> SimulatedRequest {
    let value = history.makeValue(for: WorkloadKeys.stream, by: number)
    let words = ["XADD", WorkloadKeys.stream, "MAXLEN", "1", "*", "value", value.text]
    return operation(
      .redis(words), WorkloadKeys.stream, .put(ExpiringKeyModel.State(value: value.number)), writing: value
    ) {
      if case .bulk = $0 { 0 } else { nil }
    }
  }

  private func readEntry() -> SimulatedRequest {
    let sentBefore = history.values.count
    return operation(.redis(["XREAD", "STREAMS", WorkloadKeys.stream, "0"]), WorkloadKeys.stream, .get) {
      [self] reply in
      var last = reply
      while case .array(let items) = last, let item = items.last { last = item }
      timeline.count(.streamRead)
      return value(in: last, of: WorkloadKeys.stream, sentBefore: sentBefore)
    }
  }
}
