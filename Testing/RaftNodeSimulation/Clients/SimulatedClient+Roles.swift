import RaftCore
import RaftJSON
import RaftKVMachine
import RaftServer
import RaftSimulation

// The kinds of clients.

extension SimulatedClient {
  // MARK: - Workers

  /// Starts to read and write.
  func work() {
    keep(pausing: 0...40) { [self] next in
      if !isJSON, let list = stage.awaitedLists.popLast() {
        return insist(on: { self.add("RPUSH", to: list) }, then: next)
      }
      // Lists, counts and transactions have no model in which keys vanish.
      switch isJSON || stage.plan.evictsAnyKey ? 0 : random.draw(1...16) {
      case 1: compareAndSet(then: next)
      case 2 where stage.blockedCount < 2: block(then: next)
      case 3:
        send({ [self.pop(WorkloadKeys.queue, wait: self.random.draw(10...80)), self.echo()] }, then: next)
      default: send(pipeline, then: next)
      }
    }
  }

  /// Sends some writes, each after the reply to the last. If no other client works, the nodes write them inline.
  func writeInSequence(then next: @escaping () -> Void) {
    let write = { self.set(self.random.pick(WorkloadKeys.registers)) }
    insist(onEach: ArraySlice(repeating: write, count: 30), then: next)
  }

  private func pipeline() -> [SimulatedRequest] {
    if !stage.plan.evictsAnyKey, random.oneIn(7) { return orderedPipeline() }
    let count = random.oneIn(2) ? 1 : random.draw(2...(random.oneIn(12) ? 24 : 4))
    return (1...count).flatMap { _ in
      !isJSON && random.oneIn(3) ? redisRequests() : [commonRequest()]
    }
  }

  private func commonRequest() -> SimulatedRequest {
    if stage.plan.policy != nil, random.oneIn(3) {
      // A few keys are written so often that their eviction is overtaken.
      let key = WorkloadKeys.cache[random.draw(0...(random.oneIn(2) ? 3 : WorkloadKeys.cache.count - 1))]
      return random.oneIn(4)
        ? get(key) : set(key, padding: 1_500, lifetime: random.oneIn(8) ? nil : 3_600_000)
    }
    switch random.draw(1...12) {
    case 1 where !stage.plan.evictsAnyKey: return random.oneIn(3) ? get(WorkloadKeys.counter) : increment()
    case 2: return random.oneIn(2) ? echo() : delete(random.pick(WorkloadKeys.registers))
    case 3:
      return random.oneIn(3)
        ? set(random.pick(WorkloadKeys.fleeting), lifetime: random.draw(20...300)) : echo()
    case 4: return get(random.pick(WorkloadKeys.fleeting))
    case 5 where isJSON && stage.largeRequestsLeft > 0:
      stage.largeRequestsLeft -= 1
      let padding = stage.plan.policy == nil ? SimulatedProcess.commandBytesMax : 0
      return set(random.pick(WorkloadKeys.registers), padding: padding, ignoredBytes: 2 << 20)
    case 5...7:
      let isLarge = stage.plan.policy == nil && random.oneIn(isJSON ? 15 : 30)
      return set(random.pick(WorkloadKeys.registers), padding: isLarge ? random.draw(8_500...30_000) : 0)
    default: return get(random.pick(WorkloadKeys.registers))
    }
  }

  private func redisRequests() -> [SimulatedRequest] {
    switch stage.plan.evictsAnyKey ? 1 : random.draw(1...6) {
    case 1: return [add("PUBLISH", to: WorkloadKeys.channel)]
    case 2: return [add("RPUSH", to: WorkloadKeys.queue)]
    case 3: return [pop(WorkloadKeys.queue, wait: nil)]
    case 4: return writePair()
    case 5 where stage.longReadsLeft > 0 && history.values.count > 50:
      // These lookups exceed the budget of a brief read, and their reply is a long list.
      stage.longReadsLeft -= 1
      return [readPair(times: 1_050)]
    default: return [readPair(times: 1)]
    }
  }

  private func compareAndSet(then next: @escaping () -> Void) {
    let key = random.pick(WorkloadKeys.registers)
    var (isWatching, old): (Bool, Int?) = (false, nil)
    let watch = SimulatedRequest(form: .redis(["WATCH", key])) { answer in
      isWatching = answer.isReply
      return !answer.isReply || answer == .reply(.ok)
    }
    let remember = { (value: Int) in
      old = value
      return true
    }
    let requests = { [watch, self.get(key, inspect: remember)] }
    send(requests) { [self] in
      timeline.after(random.duration(milliseconds: 0...30)) { [self] in
        guard let link, !link.isOver else { return next() }
        guard isWatching, let old else { return link.send([command(["UNWATCH"])], then: next) }
        let value = history.makeValue(for: key, by: number)
        link.send(transaction(writing: value, to: [key], .swap(from: old, to: value.number)), then: next)
      }
    }
  }

  /// Blocks on a new list, which another client fills once. No later element hides a missed one.
  private func block(then next: @escaping () -> Void) {
    let list = "list\(random.next())"
    stage.blockedCount += 1
    stage.awaitedLists.append(list)
    let requests = { [self.pop(list, wait: 0)] }
    send(requests) { [stage] in
      stage.blockedCount -= 1
      next()
    }
  }

  // MARK: - The operator and the guest

  /// Creates the users, and sets the limit on the data.
  func prepare(then next: @escaping () -> Void) {
    let secret = stage.password.map { ">" + $0 } ?? "nopass"
    var steps = [
      { self.command(["ACL", "SETUSER", "app", "on", secret, "~*", "&*", "+@all", "-@dangerous"]) },
      { self.command(["ACL", "SETUSER", "guest", "on", "nopass", "~guest", "+@connection", "+get"]) },
      { self.setPermissions(mayWrite: true) },
    ]
    if let policy = stage.plan.policy {
      steps += [
        { self.configure("maxmemory-policy", policy.name) }, { self.configure("maxmemory", self.dataLimit) },
      ]
    }
    insist(onEach: steps[...], then: next)
  }

  func insist(
    onEach steps: ArraySlice<() -> SimulatedRequest>, at host: Int? = nil, then next: @escaping () -> Void
  ) {
    guard let first = steps.first else { return next() }
    insist(on: first, at: host) { self.insist(onEach: steps.dropFirst(), at: host, then: next) }
  }

  /// A limit that about half of the cache fits into.
  private var dataLimit: String { stage.plan.hasDisks ? "20000" : "28000" }

  /// Starts to change permissions and settings.
  func operate() {
    keep(pausing: 10...150) { [self] next in
      guard let policy = stage.plan.policy, !random.oneIn(3) else {
        return send({ [self.setPermissions(mayWrite: self.random.oneIn(2))] }, then: next)
      }
      let (name, off, on) = random.pick([
        ("maxmemory", "0", dataLimit), ("maxmemory-policy", "noeviction", policy.name),
      ])
      send({ [self.configure(name, off)] }) { [self] in
        timeline.after(random.duration(milliseconds: 0...80)) {
          self.send({ [self.configure(name, on)] }, then: next)
        }
      }
    }
  }

  func configure(_ name: String, _ value: String) -> SimulatedRequest {
    SimulatedRequest(form: .redis(["CONFIG", "SET", name, value])) { [timeline] answer in
      if answer.isReply { timeline.count(.setting) }
      return !answer.isReply || answer == .reply(.ok)
    }
  }

  /// Returns a change of the guest's right to write. To the history, that right is a key with the value 1 or 2.
  private func setPermissions(mayWrite: Bool) -> SimulatedRequest {
    let words = ["ACL", "SETUSER", "guest", mayWrite ? "+set" : "-set"]
    return operation(
      .redis(words), WorkloadKeys.userPermissions, .put(ExpiringKeyModel.State(value: mayWrite ? 1 : 2))
    ) {
      $0 == .ok ? 0 : nil
    }
  }

  /// Starts to try whether the guest may write. It has no permission for the keys of others, so their calls would fail in
  /// its steps.
  func visit() {
    let form: SimulatedRequest.Form =
      isJSON ? .json("put", fields: #""key":"guest","value":1"#, Self.done) : .redis(["SET", "guest", "1"])
    let attempt = { [self] in
      operation(form, WorkloadKeys.userPermissions, .get) { [timeline] reply in
        guard SimulatedRequestResult.reply(reply).isError("NOPERM") else { return reply == .ok ? 1 : nil }
        timeline.count(.denial)
        return 2
      }
    }
    let look = SimulatedRequest(form: .redis(["GET", "guest"])) { answer in
      !answer.isReply || answer == .reply(.null) || answer == .reply(.bulk(Bytes("1".utf8)))
    }
    keep(pausing: 0...40) { [self] next in
      send({ [!self.isJSON && self.random.oneIn(2) ? look : attempt()] }, then: next)
    }
  }

  // MARK: - Listeners

  /// Follows the channel, or watches keys in JSON. If the connection ends, it starts over.
  func listen() {
    connect { [self] link in
      var feed: ReceivedNotifications?
      link.onEnd = { [self] in
        feed?.isOpen = false
        timeline.after(.milliseconds(20), listen)
      }
      let confirmation = Reply.array([
        .bulk(Bytes("subscribe".utf8)), .bulk(Bytes(WorkloadKeys.channel.utf8)), .integer(1),
      ])
      let form: SimulatedRequest.Form =
        isJSON
        ? .json("watch", fields: #""prefix":"r""#, Self.done) : .redis(["SUBSCRIBE", WorkloadKeys.channel])
      let request = SimulatedRequest(form: form) { [self] answer in
        guard answer.isReply else { return true }
        let begun = ReceivedNotifications(
          of: isJSON ? WorkloadKeys.registers + WorkloadKeys.fleeting : [WorkloadKeys.channel],
          since: timeline.now)
        history.feeds.append(begun)
        feed = begun
        link.takeMessage = { self.take(message: $0, for: begun) }
        link.takeEvent = { self.take(event: $0, for: begun) }
        return answer == .reply(isJSON ? .ok : confirmation)
      }
      link.send([request]) { if feed == nil { link.close() } }
    }
  }

  private func take(message: Reply, for feed: ReceivedNotifications) -> Bool {
    guard case .array(let items) = message, items.count == 3, case .bulk(let bytes) = items[2],
      items[..<2] == [.bulk(Bytes("message".utf8)), .bulk(Bytes(WorkloadKeys.channel.utf8))],
      let value = history.value(of: bytes), value.key == WorkloadKeys.channel
    else { return false }
    timeline.count(.message)
    feed.values.append(value)
    return true
  }

  private func take(event: JSONValue, for feed: ReceivedNotifications) -> Bool {
    if let code = event["error"]?["code"]?.string {
      link?.close()
      return code == "compacted" || code == "not_ready"
    }
    guard event["type"]?.string == "event", let key = event["key"]?.string, feed.keys.contains(key) else {
      return false
    }
    timeline.count(.watchEvent)
    guard let text = event["value"]?.string else {
      guard event["expired"]?.bool == true else { return event["deleted"]?.bool == true }
      timeline.count(.expiry)
      return WorkloadKeys.fleeting.contains(key)
    }
    guard let value = history.value(of: Bytes(text.utf8)), value.key == key else { return false }
    feed.values.append(value)
    return true
  }

  // MARK: - The end

  /// Reads the keys at one node. All that expire within a run must be gone.
  func readBack(at host: Int, then next: @escaping () -> Void) {
    link?.close()
    let lasting =
      WorkloadKeys.registers + [WorkloadKeys.pair[0], WorkloadKeys.counter]
      + (stage.plan.policy == nil ? [] : WorkloadKeys.cache)
    let steps =
      lasting.map { key in { self.get(key) } }
      + WorkloadKeys.fleeting.map { key in { self.get(key) { $0 == 0 } } }
    insist(onEach: steps[...], at: host, then: next)
  }

  func emptyQueue(then next: @escaping () -> Void) {
    var isEmpty = false
    let request = { self.pop(WorkloadKeys.queue, wait: nil) { isEmpty = true } }
    insist(on: request) {
      if isEmpty { next() } else { self.emptyQueue(then: next) }
    }
  }
}
