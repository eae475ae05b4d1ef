import RaftCore
import RaftServer
import RaftTransport
import Synchronization

/// Elements on their way back to a list or a sorted set, because the client of a blocking pop has gone.
///
/// The node puts them back with its own authority, because a worker often may only pop.
final class ReturnedElements {
  /// The memory of all elements in this process that wait for another attempt, in bytes.
  private static let waitingBytes = Atomic<Int>(0)
  private static let waitingBytesMax = 64 << 20
  /// What a push counts at least, which limits the attempts to about a thousand at a time.
  private static let pushBytesMin = 64 << 10
  private static let pauseMilliseconds: UInt64 = 1_000

  private let push: KeyValueCall
  private let replica: KeyValueReplica
  /// Its part of ``waitingBytes``.
  private var countedBytes = 0

  private init(_ push: KeyValueCall, to replica: KeyValueReplica) {
    (self.push, self.replica) = (push, replica)
  }

  deinit { Self.waitingBytes.subtract(countedBytes, ordering: .relaxed) }

  /// Returns nil unless a client's current group has a blocking pop.
  static func reclaimer(for handler: RESPHandler) -> FollowedWrite.Reclaimer? {
    guard let calls = handler.client.calls, case let places = placesOfPops(in: calls), !places.isEmpty else {
      return nil
    }
    return FollowedWrite.Reclaimer(arrival: handler.client.arrival) { [replica = handler.replica] replies in
      let pushes = places.reversed().filter { $0 < replies.count }.compactMap {
        inverse(of: calls[$0], replies[$0])
      }
      for push in pushes { ReturnedElements(push, to: replica).propose() }
      return !pushes.isEmpty
    }
  }

  /// Returns whether the node gives back what a call takes.
  static func isPop(_ call: KeyValueCall) -> Bool {
    switch call.info?.name ?? "" {
    case "blpop", "brpop", "blmpop", "bzpopmin", "bzpopmax", "bzmpop": true
    default: false
    }
  }

  /// Leaves out the pops of transactions, whose other commands may have recorded that the element is taken.
  private static func placesOfPops(in calls: [KeyValueCall]) -> [Int] {
    var (places, place) = ([Int](), 0)
    while place < calls.count {
      if isPop(calls[place]) { places.append(place) } else { place += calls[place].transactionCount ?? 0 }
      place += 1
    }
    return places
  }

  /// Returns the call that puts back what a pop has taken; nil if it has taken nothing.
  private static func inverse(of pop: KeyValueCall, _ reply: Reply) -> KeyValueCall? {
    guard case .array(let parts) = reply, case .bulk(let key)? = parts.first, let name = pop.info?.name else {
      return nil
    }
    let taken = parts.dropFirst().flatMap(words)
    let isLeft = name == "blpop" || name == "blmpop" && takesFromLeft(pop.arguments)
    var arguments: [Bytes] = [Bytes((isLeft ? "LPUSH" : "RPUSH").utf8), key]
    // A member that a client has added again keeps its new score.
    if name.hasPrefix("bz") { arguments = [Bytes("ZADD".utf8), key, Bytes("NX".utf8)] }
    // In reverse, the elements of a list get their former order, and each score comes before its member.
    arguments += taken.reversed()
    return KeyValueCall(namespace: pop.namespace, arguments: Words(arguments))
  }

  /// The end is the last word of a BLMPOP, or the one before `COUNT` and its number.
  private static func takesFromLeft(_ request: Words) -> Bool {
    let last = request.option(request.count - 1)
    return last == "LEFT" || last != "RIGHT" && request.option(request.count - 3) == "LEFT"
  }

  private static func words(in reply: Reply) -> [Bytes] {
    switch reply {
    case .bulk(let bytes): [bytes]
    case .double(let text): [Bytes(text.utf8)]
    case .array(let items): items.flatMap(words)
    default: []
    }
  }

  /// Has no deadline, because no client waits.
  private func propose() {
    replica.propose(Login.keyHolder.marking(.run([push])), within: .max) { [self] result in
      guard mayRunLater(after: result), reserveMemory() else { return }
      replica.loop.schedule(after: Self.pauseMilliseconds) { [self] in propose() }
    }
  }

  /// Returns whether the push has certainly not run, for a reason that can pass. A second one would duplicate the elements.
  private func mayRunLater(after result: Result<KeyValueOutcome, ReplicaError>) -> Bool {
    switch result {
    case .failure(.notExecuted(let reason)): return reason != .stopping && reason != .tooLarge
    case .failure(let error) where error.reason == .leaderChanged:
      // If the old cluster has got the push, its freeze has rejected it.
      let status = replica.currentStatus
      return status.fork?.splitFrom != nil && status.splitsOff([push])
    case .success(.replies(let replies)):
      guard case .error(let text)? = replies.first else { return replies.isEmpty }
      return CommandError(text).isAboutFullData || CommandError(text).reasonOfMove != nil
    default: return false
    }
  }

  private func reserveMemory() -> Bool {
    guard countedBytes == 0 else { return true }
    countedBytes = max([push].bytes, Self.pushBytesMin)
    return Self.waitingBytes.add(countedBytes, ordering: .relaxed).oldValue < Self.waitingBytesMax
  }
}
