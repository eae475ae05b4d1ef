import RaftCore
import RaftStore

/// The ``BackupState`` that a replica keeps beside its state machine. Until its first change, it takes no byte in a snapshot
/// or in a stored state, so those stay readable for versions without it.
package struct BackupTable: Sendable {
  /// Its key in a stored state.
  private static var key: Bytes { [4] }

  /// The state; nil before the first change.
  package private(set) var current: BackupState?

  /// Reads the body of an operation.
  static func change(in body: ByteReader, at level: UInt8) throws(MalformedBytes) -> BackupChange {
    var reader = body
    let change = try BackupChange(from: &reader)
    try reader.expectEnd()
    guard level >= max(FeatureLevel.ofReplicaBackups, change.level) else {
      throw MalformedBytes(
        "this backup command is not supported at feature level \(level)", offset: body.offset)
    }
    return change
  }

  mutating func apply(
    _ change: BackupChange, as revision: Revision, at time: UInt64, level: UInt8, in state: MachineState?
  ) {
    var backups = current ?? BackupState()
    let audits = level >= FeatureLevel.ofBackupChecks
    if backups.make(change, at: revision.number, time, datesRetries: true, keepsHistory: true, audits: audits)
    {
      set(backups, in: state)
    }
  }

  /// Pauses the schedule, and returns it.
  package mutating func pause(in state: MachineState?) -> BackupState.Schedule? {
    guard var backups = current else { return nil }
    let schedule = backups.pause()
    set(backups, in: state)
    return schedule
  }

  mutating func set(_ backups: BackupState, in state: MachineState?) {
    current = backups
    state?.setOwn(backups.encoded(), for: Self.key)
  }

  mutating func load(from state: MachineState) throws(MalformedBytes) {
    if let record = state.own(Self.key) { current = try BackupState(decoding: record) }
  }
}
