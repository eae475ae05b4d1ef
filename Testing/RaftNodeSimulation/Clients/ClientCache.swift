import RaftCore
import RaftKVMachine

/// The cache of a client with CLIENT TRACKING. It keeps a value until it is told to drop it, or loses its connection.
///
/// The client reads cached keys again. If one has changed, its invalidation must be on its way.
final class ClientCache {
  let client: SimulatedClient
  private var values: [String: Int] = [:]
  /// The keys that have turned out to be stale.
  private var stale: Set<String> = []
  private var options: [String] = []
  /// Whether the cluster has had the time to remove all expired keys.
  private var hasSettled = false

  init(of client: SimulatedClient) { self.client = client }

  func start() {
    client.keep(pausing: 0...40) { [self] next in
      client.connect { [self] link in
        guard link.takeInvalidation != nil else { return track(on: link, then: next) }
        client.pipelineWrites = []
        exchange((0...client.random.draw(0...2)).flatMap { _ in requests() }, on: link, then: next)
      }
    }
  }

  /// Compares all cached values with the data.
  func compareAll(then next: @escaping () -> Void) {
    guard let link = client.link, !link.isOver, !values.isEmpty else { return next() }
    (client.pipelineWrites, hasSettled) = ([], true)
    exchange(values.keys.sorted().flatMap(read), on: link, then: next)
  }

  private func track(on link: SimulatedClientConnection, then next: @escaping () -> Void) {
    options = client.random.pick([[], [], ["OPTIN"], ["OPTOUT"], ["BCAST", "PREFIX", "r", "PREFIX", "c"]])
    if client.random.oneIn(2) { options.append("NOLOOP") }
    link.version = 3
    link.takeInvalidation = { self.drop($0) }
    link.onEnd = { self.drop(.null) }
    let hello = SimulatedRequest(form: .redis(["HELLO", "3"])) { !$0.isReply || $0.items != nil }
    link.send([hello, client.command(["CLIENT", "TRACKING", "ON"] + options)], then: next)
  }

  private func drop(_ keys: Reply) {
    guard case .array(let keys) = keys else {
      (values, stale) = ([:], [])
      return
    }
    for case .bulk(let bytes) in keys {
      let key = String(decoding: bytes, as: UTF8.self)
      if values.removeValue(forKey: key) != nil { client.timeline.count(.invalidation) }
      stale.remove(key)
    }
  }

  private func requests() -> [SimulatedRequest] {
    guard client.random.oneIn(6) else {
      let evictable = client.stage.plan.policy == nil ? [] : WorkloadKeys.cache.prefix(6)
      return read(client.random.pick(WorkloadKeys.registers + WorkloadKeys.fleeting + evictable))
    }
    let key = client.random.pick(WorkloadKeys.registers)
    let (write, value) = (client.set(key), client.history.values.count)
    let request = SimulatedRequest(form: write.form) { [self] answer in
      // With NOLOOP, the client keeps its cache in step with its own writes.
      if options.contains("NOLOOP"), values[key] != nil { values[key] = answer.isReply ? value : nil }
      return write.take(answer)
    }
    return [request]
  }

  private func read(_ key: String) -> [SimulatedRequest] {
    let get = client.get(key) { [self] value in
      // An expired key reads as absent before a tick removes and invalidates it. Its old value stays here, so that the
      // last comparison notices if that never happens.
      if value == 0, WorkloadKeys.fleeting.contains(key), values[key] != nil, !hasSettled { return true }
      guard let cached = values.updateValue(value, forKey: key) else { return true }
      client.timeline.count(.cachedValue)
      if cached != value { stale.insert(key) }
      return true
    }
    // Some libraries also ask for how long they may keep the value.
    let requests = client.random.oneIn(4) ? client.transaction([["PTTL", key]], endingWith: get) : [get]
    return options.contains("OPTIN") ? [client.command(["CLIENT", "CACHING", "YES"])] + requests : requests
  }

  /// Sends requests. If they show stale keys, it then checks that those get invalidated.
  ///
  /// A node passes on changes before a reply unless its machine is busy, and a short read finds the machine free. So the
  /// invalidations come before the reply that follows such a read.
  private func exchange(
    _ requests: [SimulatedRequest], on link: SimulatedClientConnection, then next: @escaping () -> Void
  ) {
    link.send(requests) { [self] in
      guard !stale.isEmpty else { return next() }
      var hasRead = false
      let read = SimulatedRequest(form: .redis(["EXISTS", "nothing"])) { answer in
        hasRead = answer.isReply
        return true
      }
      link.send([read, client.echo()]) { [self] in
        if hasRead, let key = stale.min() {
          client.timeline.fail("a cache isn't told of a change: \(key) of client \(client.number)")
        }
        next()
      }
    }
  }
}
