import RaftServer

extension SimulatedThread: BackupWorld {
  package var backups: (any BackupSystem)? { system.backups as? any BackupSystem }
}
