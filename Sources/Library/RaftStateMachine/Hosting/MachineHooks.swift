/// What a state machine of this package offers its replica beyond ``StateMachine``.
package struct MachineHooks<Machine: StateMachine>: Sendable {
  /// Returns the encoding of a command that may be larger than `bytesMax`, and nil for any other. Decoding it must give
  /// the same command, because the node that proposes it applies the original.
  package typealias Splitter = @Sendable (Machine.Command, _ bytesMax: Int) -> CommandChunks?

  let makeFastPaths: @Sendable () -> any MachineFastPaths<Machine>
  let splitter: Splitter?
  let backups: BackupScheduleAccessors<Machine>?

  package init(
    makeFastPaths: @escaping @Sendable () -> any MachineFastPaths<Machine>, splitter: Splitter? = nil,
    backups: BackupScheduleAccessors<Machine>? = nil
  ) {
    self.makeFastPaths = makeFastPaths
    self.splitter = splitter
    self.backups = backups
  }
}

/// A state machine that has ``MachineHooks``.
package protocol MachineWithHooks: StateMachine {
  static var hooks: MachineHooks<Self> { get }
}

extension StateMachine {
  private static var knownHooks: MachineHooks<Self>? {
    func open<Other: MachineWithHooks>(_: Other.Type) -> Any { Other.hooks }
    guard let type = self as? any MachineWithHooks.Type else { return nil }
    return open(type) as? MachineHooks<Self>
  }

  /// Returns new fast paths for the machine; nil if it has none.
  package static func makeKnownShortcuts() -> (any MachineFastPaths<Self>)? { knownHooks?.makeFastPaths() }

  /// Encodes the machine's large commands in chunks; nil if they must be encoded at once.
  package static var splitter: MachineHooks<Self>.Splitter? { knownHooks?.splitter }

  /// The machine's own backup state; nil if the replica keeps it.
  package static var knownBackups: BackupScheduleAccessors<Self>? { knownHooks?.backups }
}
