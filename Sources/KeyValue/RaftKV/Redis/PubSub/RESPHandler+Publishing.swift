import RaftCore
import RaftServer
import RaftTransport

extension RESPHandler {
  /// Returns whether the replies of a group must wait until its messages are delivered. If so, it answers the group then.
  @inline(never)
  func awaitsDeliveries(before result: Result<KeyValueOutcome, ReplicaError>) -> Bool {
    guard !isOver, case .success = result, let revision = replica.revisionOfOutcome else { return false }
    let pubSub = replica.pubSub
    var audience = PubSubDeliveringNodes()
    if client.channels.hasSubscribers {
      var published: [PubSubChannelName] = []
      for call in client.calls ?? [] {
        if let channel = call.publishedChannel, channel != published.last { published.append(channel) }
      }
      audience = client.channels.audience(of: published)
      // Otherwise, the patterns of other nodes could leave no budget for counting the subscribers of this one.
      client.channels.renewBudget()
    }
    // This node delivers at the end of the turn. Without a wait, a SUBSCRIBE later in the pipeline would get the message.
    audience.includesOwn = client.hasUnacceptedRequests && pubSub.ownDeliveries.deliveredThrough() < revision
    guard !audience.isEmpty else { return false }
    isAwaitingDeliveries = pubSub.peerDeliveries.ask(
      audience, about: revision, begunAt: client.arrival, now: connection.loop.milliseconds
    ) { [self] in answer(result, at: revision, by: $0) }
    guard isAwaitingDeliveries else { return false }
    if case .success(.replies(let replies)) = result { awaitingBytes = replies.reduce(0) { $0 + $1.bytes } }
    countMemory()
    return true
  }

  /// Sends the replies that have waited for deliveries, and then the messages that have waited for those replies.
  @inline(never)
  func releaseMessages() {
    (isAwaitingDeliveries, awaitingBytes) = (false, 0)
    guard hasMessages else { return }
    sendPushes()
    sendMessages()
  }

  private func answer(
    _ result: Result<KeyValueOutcome, ReplicaError>, at revision: UInt64, by peers: PubSubDeliveryTally
  ) {
    var tally = peers
    tally.add(replica.pubSub.ownDeliveries, at: revision)
    client.channels.counting(by: tally, at: revision) { answered(result) }
    // A blocking command in the group must look again. Otherwise, it would miss an element that arrived during the wait.
    guard !isOver, client.isWaiting else { return }
    client.wake()
    pump()
  }
}
