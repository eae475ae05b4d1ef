import RaftServer

extension SimulatedThread: BackupEnvironment {
  package var backups: (any SimulatedBackupSystem)? { system.backups as? any SimulatedBackupSystem }
}
