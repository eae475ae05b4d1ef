import RaftCore
import RaftServer
import RaftTransport

/// A write whose outcome the node awaits even after its client has given up, to give back what the write has taken.
///
/// Counter-example to forgetting a pop at its deadline: a leader appends the pops of ten workers, and loses its majority. The
/// workers reconnect, the majority returns and commits the entries, and ten jobs are gone. A Redis that stops loses none.
final class FollowedWrite {
  struct Reclaimer {
    /// The time at which the client last sent anything, in milliseconds.
    let arrival: UInt64
    /// Gives back the elements in the replies, and returns whether there were any.
    let giveBack: ([Reply]) -> Bool
  }

  /// A script may end its input together with its request, and still read the reply. A client that ends it this much later has
  /// given up, and so has any whose reply is as late as ``readingMilliseconds``.
  private static let scriptMilliseconds: UInt64 = 100
  private static let readingMilliseconds: UInt64 = 1_000
  /// The time by which the client's wait exceeds the replica's deadline, which ends an unsent write with a more exact error.
  private static let marginMilliseconds: UInt64 = 250

  private let client: BaseClientHandler
  private let reclaimer: Reclaimer
  private let start: UInt64
  /// Answers the client; nil once that has happened.
  private var answer: ((Result<KeyValueOutcome, ReplicaError>) -> Void)?
  private var timer: LoopTimer?

  init(
    of client: BaseClientHandler, _ reclaimer: Reclaimer,
    answer: @escaping (Result<KeyValueOutcome, ReplicaError>) -> Void
  ) {
    (self.client, self.reclaimer, self.answer) = (client, reclaimer, answer)
    start = client.connection.loop.milliseconds
  }

  func submit(_ command: KeyValueCommand) {
    var terms = RequestClientAndStartTime(client.source(in: command.firstNamespace), since: client.writeStart)
    terms.awaitsOutcome = true
    awaitDeadline(since: terms.start, forAtLeast: client.timeout / 5)
    client.replica.submit(command, once: .none, for: 1, within: nil, on: terms) { [self] in
      end(with: KeyValueReplica.outcome(in: $0))
    }
  }

  /// Goes by the replica's clock, which stops while the node is busy with a long command.
  private func awaitDeadline(since begin: Ticks, forAtLeast minimum: UInt64) {
    let left = client.timeout - min(client.admission.milliseconds(since: begin), client.timeout)
    timer = client.connection.loop.schedule(after: max(left, minimum) + Self.marginMilliseconds) { [self] in
      guard client.admission.milliseconds(since: begin) >= client.timeout else {
        return awaitDeadline(since: begin, forAtLeast: 0)
      }
      answer.take()?(.failure(.unknown(.deadline)))
    }
  }

  private var isClientGone: Bool {
    guard answer != nil, !client.isOver else { return true }
    guard let end = client.inputEnd else { return false }
    return end >= reclaimer.arrival + Self.scriptMilliseconds
      || client.connection.loop.milliseconds >= start + Self.readingMilliseconds
  }

  private func end(with result: Result<KeyValueOutcome, ReplicaError>) {
    timer.take()?.cancel()
    var result = result
    if isClientGone, case .success(.replies(let replies)) = result, reclaimer.giveBack(replies) {
      result = .failure(.unknown(.deadline))
    }
    answer.take()?(result)
  }
}
