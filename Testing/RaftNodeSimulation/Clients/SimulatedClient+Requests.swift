import RaftCore
import RaftJSON
import RaftKVMachine
import RaftServer
import RaftSimulation

// Single requests. Each checks the form of its reply, and adds itself to the history.

extension SimulatedClient {
  /// Returns a request that is an operation on a key.
  ///
  /// - Parameter output: Returns the operation's output, or nil if the reply doesn't fit.
  func operation(
    _ form: SimulatedRequest.Form, _ key: String, _ action: ExpiringKeyModel.Action,
    writing value: SentValue? = nil,
    output: @escaping (Reply) -> Int?
  ) -> SimulatedRequest {
    let invocation = timeline.now
    return SimulatedRequest(form: form) { [self] answer in
      var operation = ClientOperation<ExpiringKeyModel.Input, Int>(
        client: number, invocation: invocation, input: ExpiringKeyModel.Input(key: key, action: action),
        ending: .unknown)
      if let value { note(answer, to: value) }
      switch answer {
      case .notExecuted: return true
      case .unknown: if action == .get { return true }
      case .reply(let reply):
        guard let output = output(reply) else { return false }
        (operation.ending, operation.input.end) = (.completed(output, at: timeline.now), timeline.now)
      }
      history.operations.append(operation)
      return true
    }
  }

  func note(_ answer: SimulatedRequestResult, to value: SentValue) {
    value.isRejected = answer == .notExecuted
    guard answer.isReply else { return }
    value.acknowledgedAt = timeline.now
    value.expiry?.confirm(at: timeline.now)
    pipelineWrites.append(value)
    if value.text.utf8.count > SimulatedProcess.commandBytesMax { timeline.count(.largeCommand) }
  }

  /// Returns a request that the node answers by itself, with a number from the request.
  func echo() -> SimulatedRequest {
    let text = "\(random.next())"
    let convert = { (object: JSONValue) in object["echo"]?.string.map { Reply.bulk(Bytes($0.utf8)) } }
    return SimulatedRequest(
      form: isJSON ? .json("ping", fields: #""echo":"\#(text)""#, convert) : .redis(["ECHO", text])
    ) {
      $0 == .unknown || $0 == .reply(.bulk(Bytes(text.utf8)))
    }
  }

  /// Returns a write that expires after `lifetime` milliseconds. A JSON request has `ignoredBytes` in a further field.
  func set(_ key: String, padding: Int = 0, lifetime: Int? = nil, ignoredBytes: Int = 0) -> SimulatedRequest {
    set(
      history.makeValue(for: key, by: number, padding: padding), lifetime: lifetime,
      ignoredBytes: ignoredBytes)
  }

  func set(_ value: SentValue, lifetime: Int?, ignoredBytes: Int = 0) -> SimulatedRequest {
    let key = value.key
    value.expiry = lifetime.map { ExpiryWindow(lifetime: .milliseconds($0), sentAt: timeline.now) }
    var state = ExpiringKeyModel.State(value: value.number)
    // The log's time may run a tenth fast.
    if let lifetime { state.vanishesFrom = timeline.now + .milliseconds(lifetime) / 10 * 9 }
    if stage.plan.evictsAnyKey || stage.plan.policy != nil && lifetime != nil { state.vanishesFrom = 0 }
    var form = SimulatedRequest.Form.redis(
      ["SET", key, value.text] + (lifetime.map { ["PX", "\($0)"] } ?? []))
    if isJSON {
      var fields = #""key":"\#(key)","value":"\#(value.text)""#
      if let lifetime { fields += #","ttl":\#(Double(lifetime) / 1_000)"# }
      if ignoredBytes > 0 { fields += #","ignored":"\#(String(repeating: "y", count: ignoredBytes))""# }
      form = .json("put", fields: fields, Self.done)
    }
    return operation(form, key, .put(state), writing: value) { $0 == .ok ? 0 : nil }
  }

  /// Returns a read, whose result `inspect` may reject.
  func get(_ key: String, inspect: @escaping (Int) -> Bool = { _ in true }) -> SimulatedRequest {
    let convert = { (object: JSONValue) -> Reply? in
      guard object["data"]?["key"]?.string == key, let value = object["data"]?["value"] else { return nil }
      let text = value.string ?? value.integer(Int.self).map { "\($0)" }
      return value == .null ? .null : text.map { .bulk(Bytes($0.utf8)) }
    }
    let sentBefore = history.values.count
    let form: SimulatedRequest.Form =
      isJSON ? .json("get", fields: #""key":"\#(key)""#, convert) : .redis(["GET", key])
    return operation(form, key, .get) { [self, begin = timeline.now] reply in
      guard let found = self.value(in: reply, of: key, sentBefore: sentBefore) else { return nil }
      if found > 0, key != WorkloadKeys.counter {
        history.checkExpiry(of: history.values[found - 1], readFrom: begin)
      }
      return inspect(found) ? found : nil
    }
  }

  /// Returns a read of the remaining lifetime of a value, which must be the only one that its key ever has.
  func lifetime(of value: SentValue) -> SimulatedRequest {
    let convert = { (object: JSONValue) -> Reply? in
      guard let data = object["data"], let seconds = data["ttl"] else { return nil }
      guard data["value"] != .null else { return .integer(-2) }
      return Double(String(decoding: seconds.text, as: UTF8.self)).map { .integer(Int64($0 * 1_000)) }
    }
    let form: SimulatedRequest.Form =
      isJSON
      ? .json("get", fields: #""key":"\#(value.key)","ttl":true"#, convert) : .redis(["PTTL", value.key])
    return operation(form, value.key, .get) { [history, begin = timeline.now] reply in
      guard reply != .integer(-2) else { return 0 }
      guard let remaining = SimulatedRequestResult.reply(reply).integer, remaining >= 0 else { return nil }
      history.checkExpiry(of: value, readFrom: begin, remaining: remaining)
      return value.number
    }
  }

  /// Returns the number of the value in a reply; nil if it is of another key, or breaks the order of the pipeline. To
  /// the history, the requests of a pipeline are concurrent.
  func value(in reply: Reply, of key: String, sentBefore: Int) -> Int? {
    guard case .bulk(let bytes) = reply else { return reply == .null ? 0 : nil }
    guard key != WorkloadKeys.counter else { return Int(String(decoding: bytes, as: UTF8.self)) }
    guard let value = history.value(of: bytes), value.key == key else { return nil }
    let isFromLater = value.client == number && value.number > sentBefore
    let isOverwritten = pipelineWrites.contains { own in
      own.key == key
        && (value.precedes(own) || value.number < own.number && pipelineWrites.contains { $0 === value })
    }
    return isFromLater || isOverwritten ? nil : value.number
  }

  func delete(_ key: String) -> SimulatedRequest {
    let form: SimulatedRequest.Form =
      isJSON ? .json("delete", fields: #""key":"\#(key)""#, Self.done) : .redis(["DEL", key])
    return operation(form, key, .delete) { [isJSON] reply in
      isJSON ? (reply == .ok ? -1 : nil) : [Reply.integer(0), .integer(1)].firstIndex(of: reply)
    }
  }

  func increment() -> SimulatedRequest {
    let (key, isScript) = (WorkloadKeys.counter, !isJSON && random.oneIn(4))
    let words = isScript ? ["EVAL", "return redis.call('incr', KEYS[1])", "1", key] : ["INCR", key]
    let convert = { (object: JSONValue) in object["value"]?.integer(Int64.self).map(Reply.integer) }
    return operation(
      isJSON ? .json("incr", fields: #""key":"\#(key)""#, convert) : .redis(words), key, .increment
    ) {
      [timeline] reply in
      if isScript { timeline.count(.script) }
      return SimulatedRequestResult.reply(reply).integer
    }
  }

  // MARK: - Only in the Redis protocol

  /// Returns a request that has one right reply, unless it fails.
  func command(_ words: [String], expecting expected: Reply = .ok) -> SimulatedRequest {
    SimulatedRequest(form: .redis(words)) { !$0.isReply || $0 == .reply(expected) }
  }

  /// Returns a transaction that writes one value to some keys. If a watched key has changed, it is not executed.
  func transaction(writing value: SentValue, to keys: [String], _ action: ExpiringKeyModel.Action)
    -> [SimulatedRequest]
  {
    let exec = operation(.redis(["EXEC"]), value.key, action, writing: value) { [timeline] reply in
      timeline.count(.transaction)
      return reply == .array(keys.map { _ in .ok }) ? 0 : nil
    }
    let end = SimulatedRequest(form: exec.form) { [timeline] answer in
      guard case .swap = action, answer == .reply(.null) else { return exec.take(answer) }
      timeline.count(.watchedKeyChanged)
      return exec.take(.notExecuted)
    }
    return [command(["MULTI"])] + keys.map { command(["SET", $0, value.text], expecting: .status("QUEUED")) }
      + [end]
  }

  func writePair() -> [SimulatedRequest] {
    let value = history.makeValue(for: WorkloadKeys.pair[0], by: number)
    let action = ExpiringKeyModel.Action.put(ExpiringKeyModel.State(value: value.number))
    guard random.oneIn(2) else { return transaction(writing: value, to: WorkloadKeys.pair, action) }
    let words = ["MSET"] + WorkloadKeys.pair.flatMap { [$0, value.text] }
    return [operation(.redis(words), value.key, action, writing: value) { $0 == .ok ? 0 : nil }]
  }

  /// Returns a read of both keys, which must see one moment however often it names them.
  func readPair(times: Int) -> SimulatedRequest {
    let (words, sentBefore) = (
      ["MGET"] + repeatElement(WorkloadKeys.pair, count: times).joined(), history.values.count
    )
    return operation(.redis(words), WorkloadKeys.pair[0], .get) { [self] reply in
      guard case .array(let items) = reply, items.count == 2 * times, items.allSatisfy({ $0 == items[0] })
      else { return nil }
      return value(in: items[0], of: WorkloadKeys.pair[0], sentBefore: sentBefore)
    }
  }

  /// Returns `RPUSH` or `PUBLISH`.
  func add(_ name: String, to key: String) -> SimulatedRequest {
    let value = history.makeValue(for: key, by: number)
    return SimulatedRequest(form: .redis([name, key, value.text])) { [self] answer in
      note(answer, to: value)
      return !answer.isReply || answer.integer ?? -1 >= (name == "RPUSH" ? 1 : 0)
    }
  }

  /// Returns a request for the first element of a list.
  ///
  /// - Parameter wait: The timeout in milliseconds, 0 for none, or nil for a request that doesn't block.
  func pop(_ key: String, wait: Int?, ifEmpty: @escaping () -> Void = {}) -> SimulatedRequest {
    let (begin, words) = (
      timeline.now, wait.map { ["BLPOP", key, "\(Double($0) / 1_000)"] } ?? ["LPOP", key]
    )
    return SimulatedRequest(form: .redis(words)) { [self] answer in
      if answer == .unknown, key == WorkloadKeys.queue {
        history.unknownPops += 1
        if wait != nil { history.unknownBlockingPops += 1 }
      }
      guard case .reply(var reply) = answer else { return true }
      guard reply != .null else {
        ifEmpty()
        guard let wait else { return true }
        timeline.count(.blockingTimeout)
        // The node's clock shows whole milliseconds.
        return wait > 0 && timeline.now - begin >= .milliseconds(wait - 1)
      }
      if wait != nil {
        guard let items = answer.items, items.count == 2, items[0] == .bulk(Bytes(key.utf8)) else {
          return false
        }
        reply = items[1]
      }
      guard case .bulk(let bytes) = reply, let value = history.value(of: bytes), value.key == key,
        value.taken == nil
      else { return false }
      value.taken = (begin, timeline.now)
      if wait != nil, value.sentAt > begin { timeline.count(.blocking) }
      return true
    }
  }
}
