import RaftCore
import RaftStateMachine
import RaftStore

extension BackupState {
  /// Whether a pair of a snapshot is a backup state that this version can read.
  static func isReadable(_ key: Bytes, _ value: Bytes) -> Bool {
    guard key == StoredTable.backups.prefix else { return false }
    var reader = ByteReader(value)
    return (try? BackupState(from: &reader)) != nil && (try? reader.expectEnd()) != nil
  }
}

extension KeyValueMachine {
  /// The backup schedule, and the results of backups.
  var backups: BackupState {
    guard let record = keyspace.backend.get(StoredTable.backups.prefix) else { return BackupState() }
    var reader = ByteReader(record)
    return (try? BackupState(from: &reader)) ?? BackupState()
  }

  mutating func change(backups change: BackupChange) -> KeyValueOutcome {
    var state = backups
    guard
      state.make(
        change, at: keyspace.revision, keyspace.time, datesRetries: keyspace.rules.datesRetriedBackups,
        keepsHistory: keyspace.rules.keepsBackupHistory, audits: keyspace.rules.auditsBackups)
    else { return .changed }
    keyspace.backend.put(state.encoded(), for: StoredTable.backups.prefix)
    if keyspace.claims.holdsBackups { holdBackups() }
    return .made(version: keyspace.revision, [])
  }
}

extension KeyValueMachine {
  package static var ownBackups: BackupScheduleAccessors<Self> {
    BackupScheduleAccessors(
      // Whoever asks for a backup has been checked. Without a mark, the log would refuse it unless `default` is an administrator.
      command: { $0 == .now ? Login.keyHolder.marking(.backup($0)) : .backup($0) }, query: .backups,
      state: { if case .backups(let state) = $0 { state } else { BackupState() } },
      edit: { state, change in
        var reader = ByteReader(state.get(StoredTable.backups.prefix) ?? [])
        guard var backups = try? BackupState(from: &reader) else { return }
        change(&backups)
        state.put(backups.encoded(), for: StoredTable.backups.prefix)
      }, isHousekeeping: { KeyValueCommand.isHousekeeping($0) })
  }
}
