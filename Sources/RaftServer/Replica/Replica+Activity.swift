extension Replica {
  package var recentActivity: RecentActivity { host.activity }
  package var ownCounts: OwnCounts { host.ownCounts }
  package var peerCounts: PeerCounts { host.peerCounts }
  package var ownDeliveries: OwnDeliveries { host.ownDeliveries }
  package var peerDeliveries: PeerDeliveries { host.peerDeliveries }

  /// The lines for a log that name flushes, and changes of settings, users and members.
  package var notableLines: AsyncStream<String> {
    host.observers.notable.lossyStream(buffering: 1_024, withRecent: true)
  }

  /// Names the client of the command whose outcome a handler is receiving.
  package func attributeOutcome(to address: String) {
    if let revision = revisionOfOutcome { host.attribute(revision, to: address) }
  }

  package func announceChangeOfMembers(_ text: String) { host.announceChangeOfMembers(text) }
}
