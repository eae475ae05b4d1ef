import RaftCore
import RaftStore

/// The ``StateMachine`` that runs a ``DurableStateMachine``. Start a replica of it with ``ReplicaStore/folder(_:)``.
///
/// Only a replica may call its methods, because it has no files until a replica opens them.
public struct DurableMachine<Machine: DurableStateMachine>: StoredStateMachine, HostedStateMachine {
  package let open: @Sendable (String) throws -> Machine
  private var files: OpenDurableMachine<Machine>?
  private var writeFrozen: (@Sendable (inout SnapshotWriter) -> Void)?

  /// Creates a machine that isn't open yet.
  ///
  /// - Parameter open: Opens the machine whose files are in a directory, or creates them if the directory is empty. For each
  ///   snapshot that it installs, the replica opens a second machine in a new directory, and then removes the old one.
  public init(open: @escaping @Sendable (_ folder: String) throws -> Machine) { self.open = open }

  package static var declaredTraits: MachineTraits { MachineTraits(.ownFiles) }

  public static var version: Int { Machine.version }

  public static func version(of command: Machine.Command) -> Int { Machine.version(of: command) }

  public static func validate(_ command: Machine.Command) throws { try Machine.validate(command) }

  public var dataBytes: Int { files?.dataBytes ?? 0 }

  public mutating func keep(in state: MachineState) {
    do throws(StoreError) { files = try OpenDurableMachine(in: state, open) } catch { state.fail(error) }
  }

  public func apply(_ command: Machine.Command, at context: ApplyContext) -> Machine.Outcome {
    preconditionFailure("only a replica applies commands to a DurableMachine, in transactions")
  }

  package func run(_ command: Machine.Command, at context: ApplyContext) throws(MalformedBytes)
    -> Machine.Outcome
  {
    guard let files else { throw MalformedBytes("\(Machine.self) is not open", offset: 0) }
    return try files.apply(command, at: context)
  }

  package func commit() { files?.commit() }

  public func read(_ query: Machine.Query) -> Machine.Answer {
    guard let files else { preconditionFailure("only a replica reads a DurableMachine, once it is open") }
    return files.machine.read(query)
  }

  public func frozen(in view: MachineStateView) -> Self {
    var copy = Self(open: open)
    copy.writeFrozen = files?.freeze()
    return copy
  }

  public func snapshot(into writer: inout SnapshotWriter) {
    guard let write = writeFrozen ?? files?.freeze() else {
      return writer.fail("\(Machine.self) is not open")
    }
    write(&writer)
  }

  /// Restores the data. A machine that isn't open only checks that the chunks are complete.
  public func restore(from reader: inout SnapshotReader) throws(MalformedBytes) {
    var isAtEnd = false
    func next() throws(MalformedBytes) -> Bytes? {
      let chunk = isAtEnd ? nil : try reader.read(Bytes?.self)
      isAtEnd = chunk == nil
      return chunk
    }
    try files?.restore(from: next)
    while try next() != nil {
      guard files == nil else { throw MalformedBytes("\(Machine.self) has left chunks unread", offset: 0) }
    }
  }
}
