import RaftCore
import RaftStore

/// The access to a ``BackupState`` that a machine keeps in its own state. The key-value machine does so, because its
/// released logs and snapshots have it there. For every other machine, the replica keeps it.
package struct BackupScheduleAccessors<Machine: StateMachine>: Sendable {
  package let command: @Sendable (BackupChange) -> Machine.Command
  package let query: Machine.Query
  package let state: @Sendable (Machine.Answer) -> BackupState
  /// Changes the backup state in a stored state.
  package let edit: @Sendable (MachineState, (inout BackupState) -> Void) -> Void
  /// Returns whether an encoded command is one that even an idle cluster proposes.
  package let isHousekeeping: @Sendable (ByteReader) -> Bool

  package init(
    command: @escaping @Sendable (BackupChange) -> Machine.Command, query: Machine.Query,
    state: @escaping @Sendable (Machine.Answer) -> BackupState,
    edit: @escaping @Sendable (MachineState, (inout BackupState) -> Void) -> Void,
    isHousekeeping: @escaping @Sendable (ByteReader) -> Bool
  ) {
    self.isHousekeeping = isHousekeeping
    (self.command, self.query, self.state, self.edit) = (command, query, state, edit)
  }
}
