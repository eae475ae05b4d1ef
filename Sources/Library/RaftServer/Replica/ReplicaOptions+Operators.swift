import RaftTransport

extension ReplicaOptions {
  /// Whether the replica's address answers the `raftnode` commands, and serves the status page, `/metrics` and the health
  /// routes. The replica then also makes scheduled backups. Must be the same on all nodes. Default false.
  ///
  /// Without `security`, it serves only loopback, the members' machines and ``trustedNetworks``, apart from the health routes. See
  /// <doc:OperatingYourCluster>.
  public var servesOperators: Bool {
    get { operatorService != nil }
    set { operatorService = newValue ? OperatorServiceHook(start: Self.serveOperators) : nil }
  }

  @Sendable
  private static func serveOperators(
    of replica: AnyObject, notify: @escaping @Sendable (CheckNotice) -> Void
  ) -> OperatorServiceHook.Accept {
    guard let replica = replica as? any OperatorReplicaAccess else {
      preconditionFailure("only a replica starts the service")
    }
    let scheduler = BackupScheduler(of: replica) { line, isFailure in
      notify(CheckNotice(kind: isFailure ? .backupFailed : .backup, description: line))
    }
    return { [weak replica] connection, bytes in
      withExtendedLifetime(scheduler) {}
      return replica.flatMap { SingleRequestConnection(connection, firstBytes: bytes, of: $0) }
    }
  }
}
