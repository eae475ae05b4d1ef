extension ClientPort {
  /// Follows a replica's users from now on, and not only from the first client. An in-memory node must save what they require even if
  /// no client ever connects to it. Call this on the replica's loop.
  package func followUsers(of replica: KeyValueReplica) { context.access.attach(to: replica) }
}
