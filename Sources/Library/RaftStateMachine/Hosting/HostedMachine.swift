import RaftCore
import RaftStore

/// All that a replica asks of a state machine, whatever its kind is. No requirement is generic, so no command waits for the
/// runtime to look up a type.
///
/// The machines of this package conform directly. ``ProgramMachine`` adapts any other ``StateMachine``.
package protocol HostedMachine: Sendable {
  static var declaredTraits: MachineTraits { get }

  // MARK: Commands

  /// Decodes and applies the commands of a run, and calls `next` after each.
  ///
  /// - Throws: `MalformedBytes` if a command can't be read, or the machine's own files have failed.
  mutating func apply(_ run: inout CommandRun, next: CommandRun.Next) throws(MalformedBytes)
  /// Does the same for one command in two steps, for a caller that needs the command itself.
  func decode(_ command: ByteReader) throws(MalformedBytes) -> AnyCommand
  mutating func apply(decoded command: AnyCommand, at context: ApplyContext) throws(MalformedBytes)
    -> AnyOutcome
  /// Returns whether a command can be decoded. Any thread may ask a machine in its initial state.
  func canDecode(_ command: ByteReader) -> Bool
  /// Handles a command that the cluster skips.
  mutating func didSkip(_ command: ByteReader, at time: UInt64)
  /// Returns whether an outcome says that the command has changed nothing, and may be sent again with the same idempotency key.
  func invitesRetry(_ outcome: AnyOutcome) -> Bool

  // MARK: The cluster

  /// Tells the machine the feature level of its state, once that is loaded, and whenever it rises.
  mutating func resume(atLevel level: UInt8)
  mutating func resume(after revision: UInt64)
  /// Tells the machine that the cluster's time was corrected.
  mutating func correctTime(to offset: LogToWallClockOffset)
  /// Tells the machine the latest split, with each configuration of the log. It is nil in a cluster that a recovery or a restore has made.
  mutating func follow(_ split: Split?)
  /// Returns whether the machine has followed the split with this ID, and has deleted all that belongs to the other cluster.
  func hasPruned(afterSplit id: UInt64) -> Bool

  // MARK: The state

  /// The getter mutates, because Swift would otherwise copy the machine.
  var dataBytes: Int { mutating get }
  /// Whether it has tables, which can live in a database.
  var hasTables: Bool { get }
  /// The machine that the program has passed.
  var original: any StateMachine { get }
  /// Lends the address of that machine, for queries.
  mutating func lend(to body: (UnsafeMutableRawPointer) -> Void)

  func snapshot(into writer: inout SnapshotWriter)
  mutating func restore(from reader: inout SnapshotReader) throws(MalformedBytes)
  /// Makes `state` the machine's storage, including any data already in it. An error becomes the state's failure.
  mutating func attach(to state: MachineState)
  /// Commits the commands so far to the machine's own files, together with the state's records.
  func commit()
  /// Gives the state the late changes for its next flush.
  mutating func prepareFlush()
  /// Returns a copy that later commands don't change.
  ///
  /// - Parameter view: The view of the state, if the machine is attached to one and ``MachineTraits/isStored``.
  func freeze(in view: MachineStateView?) -> Self

  // MARK: Timers and outboxes

  /// Whether it has any. If not, the next three mean nothing.
  var hasQueues: Bool { get }
  /// It reads no row.
  var backlog: QueueBacklog { get }
  /// The encoded command that runs the first due timer.
  var timerCommand: Bytes { get }
  /// Returns the work for a leader at a time of the log. It counts due timers up to a maximum.
  func agenda(at time: UInt64, timersMax: Int) -> QueueAgenda

  // MARK: The start

  /// The reason why no replica can run it; nil if there is none.
  var fault: String? { get }
  /// The names by which it recognizes its directory and its peers; nil if it has no fields.
  var names: MachineNames? { get }
  /// Passes the warnings so far, and all later ones, to `receiver`.
  func warn(through receiver: @escaping @Sendable (String) -> Void)
  /// Makes the machine and its copies compare each shortcut with the slow way, as simulations do.
  func checkShortcuts()
}

/// What a replica must know about a kind of state machine before it has one.
package struct MachineTraits: Sendable {
  /// The place of the state on a durable node.
  package enum Storage: Sendable {
    /// In memory, and in snapshots.
    case snapshots
    /// The same, unless the store asks for a database for the machine's tables.
    case tables
    /// In the node's store.
    case store
    /// In the machine's own files, which it changes in transactions of whole entries.
    case ownFiles
  }

  package let storage: Storage
  /// Whether its code may change between two builds. The replica then checks replays, and keeps the backup schedule.
  package var isOfProgram = true
  /// Whether it deletes the data of the old cluster once its site has split off.
  package var isSplittable = false
  /// The type of its commands, if it is made of `Codable` types.
  package var commandType: (any (Decodable & Sendable).Type)?

  package init(_ storage: Storage) { self.storage = storage }

  package var isCodable: Bool { commandType != nil }
  package var hasOwnFiles: Bool { storage == .ownFiles }
  /// Whether the machine uses a store's state if there is one.
  package var canKeepState: Bool { storage != .snapshots }
  /// Whether it is a ``StoredStateMachine``.
  package var isStored: Bool { storage == .store || storage == .ownFiles }
}

/// The name of a machine's type, and those of its fields and tables.
package typealias MachineNames = (type: String, fields: [String], tables: [(name: String, version: Int)])

/// A ``HostedMachine`` that has the types of a ``StateMachine``. It needs to implement only what it does differently.
package protocol HostedStateMachine: HostedMachine, StateMachine {
  /// Applies a command, which fails only if the machine's own files do.
  mutating func run(_ command: Command, at context: ApplyContext) throws(MalformedBytes) -> Outcome
}

extension HostedStateMachine {
  package mutating func run(_ command: Command, at context: ApplyContext) throws(MalformedBytes) -> Outcome {
    apply(command, at: context)
  }

  package mutating func apply(_ run: inout CommandRun, next: CommandRun.Next) throws(MalformedBytes) {
    while true {
      let outcome = try self.run(Command(whole: run.command), at: run.context)
      guard next(&run, run.keepsOutcomes ? BoxedOutcome(outcome) : nil) else { return }
    }
  }

  package func decode(_ command: ByteReader) throws(MalformedBytes) -> AnyCommand {
    BoxedCommand(try Command(whole: command))
  }

  package mutating func apply(decoded command: AnyCommand, at context: ApplyContext) throws(MalformedBytes)
    -> AnyOutcome
  {
    BoxedOutcome(try run(command.value(as: Command.self), at: context))
  }

  package func canDecode(_ command: ByteReader) -> Bool { (try? Command(whole: command)) != nil }
  package mutating func didSkip(_ command: ByteReader, at time: UInt64) {}
  package func invitesRetry(_ outcome: AnyOutcome) -> Bool { false }

  package mutating func resume(atLevel level: UInt8) {}
  package mutating func correctTime(to offset: LogToWallClockOffset) {}
  package mutating func follow(_ split: Split?) {}
  package func hasPruned(afterSplit id: UInt64) -> Bool { false }

  package var hasTables: Bool { false }
  package var original: any StateMachine { self }
  package mutating func lend(to body: (UnsafeMutableRawPointer) -> Void) {
    withUnsafeMutablePointer(to: &self) { body($0) }
  }
  package mutating func attach(to state: MachineState) {}
  package func commit() {}
  package mutating func prepareFlush() {}
  package func freeze(in view: MachineStateView?) -> Self { self }

  package var hasQueues: Bool { false }
  package var backlog: QueueBacklog { QueueBacklog(timers: nil, outboxes: []) }
  package var timerCommand: Bytes { [] }
  package func agenda(at time: UInt64, timersMax: Int) -> QueueAgenda { QueueAgenda(hasEvents: false) }

  package var fault: String? { nil }
  package var names: MachineNames? { nil }
  package func warn(through receiver: @escaping @Sendable (String) -> Void) {}
  package func checkShortcuts() {}
}

extension HostedStateMachine where Self: StoredStateMachine {
  package mutating func attach(to state: MachineState) { keep(in: state) }
  package func freeze(in view: MachineStateView?) -> Self { view.map { frozen(in: $0) } ?? self }
}
