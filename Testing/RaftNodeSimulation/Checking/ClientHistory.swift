import RaftCore
import RaftSimulation

/// The keys that clients use.
enum WorkloadKeys {
  /// Keys without an expiry, and keys that expire within a run. JSON watches follow both, by their prefix.
  static let registers = ["r0", "r1", "r2"]
  static let fleeting = ["rt0", "rt1"]
  /// Keys that fill the data.
  static let cache = (0..<24).map { "c\($0)" }
  /// Two keys that are always written together, with the value of the first.
  static let pair = ["pair", "twin"]
  static let counter = "n"
  static let queue = "q"
  static let stream = "s"
  static let channel = "news"
  /// The name under which the history has the guest's right to write.
  static let userPermissions = "rights"
  static let all = registers + fleeting + cache + pair + [counter, queue, stream]
}

/// A value that a client has sent. Each is unique, and names its key, so a reply shows which write it stems from.
final class SentValue {
  let number: Int
  let key: String
  let client: Int
  let text: String
  let sentAt: UInt64
  /// The time of the reply, if the write has succeeded.
  var acknowledgedAt: UInt64?
  var isRejected = false
  /// The time of its expiry; nil if it has none.
  var expiry: ExpiryWindow?
  /// The times of the request and the reply that took it from a list.
  var taken: (from: UInt64, until: UInt64)?

  init(_ number: Int, key: String, client: Int, padding: Int, at time: UInt64) {
    (self.number, self.key, self.client, sentAt) = (number, key, client, time)
    text = "\(key):\(number):" + String(repeating: "x", count: padding)
  }

  /// Whether the write had ended before another began.
  func precedes(_ other: SentValue) -> Bool { acknowledgedAt ?? .max < other.sentAt }
}

/// The values that one subscription or watch has received.
final class ReceivedNotifications {
  /// The keys or channel that it follows, and the time at which the node confirmed it.
  let keys: [String]
  let since: UInt64
  var values: [SentValue] = []
  var isOpen = true

  init(of keys: [String], since: UInt64) { (self.keys, self.since) = (keys, since) }
}

/// Everything that clients have sent and received, and the rules that it must obey at the end.
final class ClientHistory {
  var operations: [ClientOperation<ExpiringKeyModel.Input, Int>] = []
  var feeds: [ReceivedNotifications] = []
  /// The number of requests that may have taken an element from the queue, without a reply.
  var unknownPops = 0
  /// The number of those that block. A node pushes their elements back, and others may overtake them meanwhile.
  var unknownBlockingPops = 0
  private(set) var values: [SentValue] = []
  private let timeline: SimulationTimeline

  init(on timeline: SimulationTimeline) { self.timeline = timeline }

  func makeValue(for key: String, by client: Int, padding: Int = 0) -> SentValue {
    let value = SentValue(values.count + 1, key: key, client: client, padding: padding, at: timeline.now)
    values.append(value)
    return value
  }

  /// Returns the value with exactly these bytes; nil if no client has sent them.
  func value(of bytes: Bytes) -> SentValue? {
    let parts = bytes.prefix(40).split(separator: UInt8(ascii: ":"))
    guard parts.count > 1, let number = Int(String(decoding: parts[1], as: UTF8.self)),
      values.indices.contains(number - 1), Bytes(values[number - 1].text.utf8) == bytes
    else { return nil }
    return values[number - 1]
  }

  /// Checks the expiry of a value that a read has just found.
  ///
  /// - Parameter remaining: The lifetime in the reply, in milliseconds.
  func checkExpiry(of value: SentValue, readFrom begin: UInt64, remaining: Int? = nil) {
    value.expiry?.confirm(at: timeline.now)
    guard let expiry = value.expiry else { return }
    var read: String { "value \(value.number) of \(value.key), read from \(begin / 1_000) µs" }
    guard !expiry.hasPassed(at: begin) else { return timeline.fail("a read finds an expired key: \(read)") }
    guard let remaining else { return }
    timeline.count(.remainingLifetime)
    if !expiry.allows(remaining: .milliseconds(remaining), during: begin...timeline.now) {
      timeline.fail("a remaining lifetime is not current: \(remaining) ms for \(read)")
    }
  }

  /// Checks a run whose clients have all their replies, and have emptied the queue.
  func judge() {
    let verdict = LinearizabilityChecker(ExpiringKeyModel()).check(operations)
    if verdict != .linearizable { timeline.fail("the history is not linearizable: \(verdict)") }
    judgeQueue()
    for feed in feeds { judge(feed) }
  }

  private func judgeQueue() {
    let elements = values.filter { $0.key == WorkloadKeys.queue }
    let lost = elements.filter { $0.acknowledgedAt != nil && $0.taken == nil }
    if lost.count > unknownPops { timeline.fail("the queue has lost elements: \(lost.map(\.text))") }
    for element in elements where element.taken != nil && element.isRejected {
      timeline.fail("a rejected write has run: \(element.text)")
    }
    let overtaken = elements.filter { earlier in
      elements.contains { earlier.precedes($0) && earlier.taken?.from ?? 0 > $0.taken?.until ?? .max }
    }
    if overtaken.count > unknownBlockingPops {
      timeline.fail("an element has overtaken another in the queue: \(overtaken.map(\.text))")
    }
  }

  private func judge(_ feed: ReceivedNotifications) {
    var (seen, latestSending) = (Set<Int>(), UInt64(0))
    for value in feed.values {
      if value.isRejected { return timeline.fail("a rejected write has run: \(value.number)") }
      guard seen.insert(value.number).inserted, value.acknowledgedAt ?? .max >= latestSending else {
        return timeline.fail("a listener got a value twice, or out of order: \(value.number) of \(value.key)")
      }
      latestSending = max(latestSending, value.sentAt)
    }
    // A connection that has ended may lack the last values, but none in between.
    for value in values where feed.keys.contains(value.key) && value.sentAt > feed.since {
      guard let end = value.acknowledgedAt, feed.isOpen || end < latestSending, !seen.contains(value.number)
      else { continue }
      return timeline.fail("a listener has missed a value: \(value.number) of \(value.key)")
    }
  }
}
