import RaftCore

/// Writes keys that expire, each only once, and reads them before, around and after their deadlines.
///
/// Each request takes an idle client, or a new one. Otherwise, all clients would wait from the beginning of an outage, and no
/// read would begin after a deadline that passes during it.
final class ExpiryProbe {
  private(set) var clients: [SimulatedClient] = []
  private let stage: ClientRunContext
  private let firstNumber: Int
  private var random: RandomSource
  private var keyCount = 0
  /// The number of requests that are scheduled or under way.
  private var pendingCount = 0

  var isBusy: Bool { pendingCount > 0 }
  private var timeline: SimulationTimeline { stage.timeline }

  init(numberingClientsFrom firstNumber: Int, on stage: ClientRunContext, random: RandomSource) {
    self.firstNumber = firstNumber
    self.stage = stage
    self.random = random
  }

  /// Starts to probe keys, for as long as clients work.
  func start() {
    guard stage.isWorking else { return }
    probeKey(lifetime: random.draw(100...500), reads: 2)
    timeline.after(random.duration(milliseconds: 50...250), start)
  }

  /// Writes a new key that lives for some milliseconds, and reads it `reads` times each before, around and after its deadline.
  func probeKey(lifetime: Int, reads: Int) {
    keyCount += 1
    send(after: 0) { [self, key = "e\(keyCount)"] client in
      let value = stage.history.makeValue(for: key, by: client.number)
      let write = client.set(value, lifetime: lifetime)
      let followed = SimulatedRequest(form: write.form) { [self] answer in
        if answer != .notExecuted { scheduleReads(of: value, lifetime: lifetime, reads: reads) }
        return write.take(answer)
      }
      return [followed]
    }
  }

  private func scheduleReads(of value: SentValue, lifetime: Int, reads: Int) {
    for _ in 0..<reads {
      read(value, after: random.duration(milliseconds: lifetime / 2...lifetime))
      // If nodes disagree about the moment of expiry, the key comes back, and its history isn't linearizable.
      read(value, after: random.duration(milliseconds: lifetime - 10...lifetime + 20))
      read(value, after: .milliseconds(lifetime) + ExpiryWindow.tolerance)
    }
  }

  private func read(_ value: SentValue, after delay: UInt64) {
    send(after: delay) { [self] client in
      let read = random.oneIn(2) ? client.get(value.key) : client.lifetime(of: value)
      let isOverdue = value.expiry?.hasPassed(at: timeline.now) == true
      let counted = SimulatedRequest(form: read.form) { [timeline] answer in
        if isOverdue, answer.isReply { timeline.count(.overdueRead) }
        return read.take(answer)
      }
      return client.disguise(counted)
    }
  }

  private func send(after delay: UInt64, _ makeRequests: @escaping (SimulatedClient) -> [SimulatedRequest]) {
    pendingCount += 1
    timeline.after(delay) { [self] in
      guard !stage.isOver else { return }
      let client = idleClient()
      client.isBusy = true
      let requests = { makeRequests(client) }
      client.send(requests) { [self] in
        client.isBusy = false
        pendingCount -= 1
      }
    }
  }

  /// Returns one of several clients, so that the reads of a key reach different nodes in both protocols.
  private func idleClient() -> SimulatedClient {
    while clients.count(where: { !$0.isBusy }) < 4 {
      let number = firstNumber + clients.count
      clients.append(
        SimulatedClient(number, isJSON: number % 4 == 0, user: nil, on: stage, random: random.split()))
    }
    return random.pick(clients.filter { !$0.isBusy })
  }
}
