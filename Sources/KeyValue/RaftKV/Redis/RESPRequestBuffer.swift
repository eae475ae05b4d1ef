import RaftCore

/// The requests that have arrived on a connection and have not started yet, and the deadline for an incomplete one.
final class RESPRequestBuffer {
  private let wordBytesMax: Int
  private let timeout: UInt64
  private var parser: RESPParser
  /// A request that was put back, because it did not fit into the previous group.
  private var held: Words?
  private var heldRequestBytes = 0
  /// Whether every whole request that has arrived has been taken.
  private(set) var isDrained = true
  /// The time when bytes last arrived, in milliseconds.
  private(set) var arrival: UInt64 = 0
  /// The deadline for the rest of an incomplete request, in milliseconds; nil if there is none.
  private(set) var deadline: UInt64?
  /// Whether that request has missed an earlier deadline.
  private(set) var isOverdue = false
  /// The latest time at which the node wasn't reading, in milliseconds.
  private var notReading: UInt64 = 0
  /// The extra time that the current request has earned by its size, in milliseconds.
  private var allowance: UInt64 = 0

  init(_ options: RESPOptions) {
    (wordBytesMax, timeout) = (options.valueBytesMax, options.receiveMillisecondsMax)
    parser = RESPParser(wordBytesMax: options.valueBytesMax)
  }

  /// Whether it has no request, nor a part of one.
  var isEmpty: Bool { isDrained && !parser.isInRequest }

  /// The memory use of the bytes that aren't parsed yet.
  var unparsedBytes: Int { parser.heldBytes }

  /// The size of the rest of an incomplete request's current word; nil if there is no such request.
  var announcedBytes: Int? { parser.isInRequest ? parser.announcedBytes : nil }

  /// The whole memory use in bytes.
  var heldBytes: Int { parser.heldBytes + heldRequestBytes }

  /// The error for the latest request, if a part of it was discarded.
  var refusal: String? { parser.refusal }

  func append(_ bytes: Bytes, at now: UInt64) {
    isDrained = false
    arrival = now
    parser.append(bytes)
  }

  /// Returns the request that was put back, if there is one.
  func takeHeld() -> Words? {
    guard heldRequestBytes > 0 else { return nil }
    heldRequestBytes = 0
    return held.take()
  }

  func putBack(_ request: Words) {
    (held, heldRequestBytes, isDrained) = (request, request.memoryBytes, false)
  }

  /// Parses the next request, or returns nil if none is complete.
  @inline(__always)
  func parse() throws(RESPProtocolError) -> Words? {
    guard let request = try parser.next() else {
      (isDrained, deadline) = (
        true, parser.isInRequest ? deadline ?? max(arrival, notReading) &+ timeout : nil
      )
      return nil
    }
    (isDrained, deadline, allowance) = (false, nil, 0)
    isOverdue = false
    return request
  }

  /// Returns whether a request has taken too long to arrive. Time in which the node itself did not read doesn't count,
  /// so the deadline then moves.
  func checkOverdue(at now: UInt64, isReading: Bool) -> Bool {
    guard let deadline, now >= deadline else { return false }
    guard isReading, isDrained else {
      self.deadline = now &+ timeout
      return false
    }
    // A large request gets a second more for each MiB that has arrived.
    let earned = UInt64(parser.heldBytes >> 20) * 1_000
    guard earned > allowance else { return true }
    (self.deadline, allowance) = (now &+ earned - allowance, earned)
    return false
  }

  /// Gives an overdue request more time.
  func extendDeadline(at now: UInt64) {
    isOverdue = true
    deadline = now &+ timeout
  }

  /// Notes that the node isn't reading. Counter-example to counting from the last arrival: the node needs ten seconds
  /// for the requests that it holds, and then finds that the incomplete one after them is overdue.
  func noteNotReading(at now: UInt64) { notReading = now }

  /// Discards the bytes that aren't parsed yet.
  func discard() {
    parser = RESPParser(wordBytesMax: wordBytesMax)
    deadline = nil
  }
}

extension Words {
  /// The memory use of the request in bytes.
  var memoryBytes: Int { bytes.count + 4 * count + RESPParser.requestOverheadBytes }
}

extension KeyValueCall {
  /// The channel on which the call publishes a message; nil if it doesn't.
  var publishedChannel: PubSubChannelName? {
    guard let info, CommandDispatchKind(info) == .publishing else { return nil }
    return PubSubChannelName(arguments[1], publishedBy: info.name)
  }
}
