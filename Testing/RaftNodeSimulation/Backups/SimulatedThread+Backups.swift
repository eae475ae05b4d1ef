import RaftServer

extension SimulatedThread: SimulatedBackupEnvironment {
  package var backups: (any SimulatedBackupSystem)? { system.backups as? any SimulatedBackupSystem }
}
