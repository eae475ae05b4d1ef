extension Replica {
  package var recentActivity: StatusPageHistory { host.activity }
  package var frameHook: (any PeerFrameHook)? { host.frameHook }

  /// The lines for a log that name flushes, and changes of settings, users and members.
  package var notableLines: AsyncStream<String> {
    host.observers.notable.lossyStream(buffering: 1_024, withRecent: true)
  }

  /// Names the client of the command whose outcome a handler is receiving.
  package func attributeOutcome(to address: String) {
    if let revision = revisionOfOutcome { host.recorder.attribute(revision, to: address) }
  }

  package func announceChangeOfMembers(_ text: String) { host.recorder.announceChangeOfMembers(text) }
}
