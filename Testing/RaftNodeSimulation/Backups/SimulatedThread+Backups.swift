import RaftServer

extension SimulatedThread: BackupEnvironment {
  package var backups: (any BackupSystem)? { system.backups as? any BackupSystem }
}
