import RaftCore

/// A state machine that lives in its own files, such as a SQLite database. ``DurableMachine`` runs it.
///
/// The replica changes it in transactions: ``begin()``, commands or a snapshot, records, and ``commit()``. The records say
/// which entry was applied last, and hold the clients' sessions. After a crash, the files must hold exactly the
/// transactions up to some commit, and at least those before the last ``sync()``. The replica applies the rest again.
///
/// If a method throws, this replica stops, and the others go on. So throw for trouble of this host, such as a full disk,
/// and return the errors of a command as its outcome. Like every ``StateMachine``, it must be deterministic.
///
/// Calls come from several threads, one at a time. Only ``sync()`` and the result of ``freeze()`` run beside others. To
/// close the machine, the replica releases it. An open transaction must then be discarded.
public protocol DurableStateMachine: AnyObject, Sendable {
  /// A command, which changes the state.
  associatedtype Command: ByteCodable
  /// The result of a command.
  associatedtype Outcome: ByteCodable
  /// A query, which reads the state.
  associatedtype Query: Sendable
  /// The result of a query, or its error.
  associatedtype Answer: Sendable

  /// Returns all committed records, in any order.
  func records() throws -> [(key: Bytes, value: Bytes)]

  /// Begins a transaction.
  func begin() throws

  /// Applies a command in the open transaction. Each replica groups commands differently, which must change no result.
  func apply(_ command: Command, at context: ApplyContext) throws -> Outcome

  /// Stores a record in the open transaction, or removes it if `value` is nil.
  func setRecord(_ value: Bytes?, for key: Bytes) throws

  /// Commits the transaction atomically. It need not be durable yet, because the log is.
  func commit() throws

  /// Makes all earlier commits durable, so that the replica may discard their entries. That includes the commits of a
  /// process that was killed.
  func sync() throws

  /// Answers a query between two transactions.
  func read(_ query: Query) -> Answer

  /// Returns a function that writes the present data, without the records, whatever is committed later.
  ///
  /// This method is called between two transactions, and holds up the replica, so it must not copy the data. The function
  /// runs on another thread, any number of times. It must write equal data as equal chunks, best of a megabyte or less.
  func freeze() throws -> @Sendable (_ write: (Bytes) throws -> Void) throws -> Void

  /// Fills a machine in a new directory, in the open transaction. `next` returns each chunk as it was written, and then nil.
  func restore(from next: () throws -> Bytes?) throws

  /// The approximate size of the data in bytes. It is read after each commit. With the default, 0, the replica can't tell
  /// whether a copy fits on its disk.
  var dataBytes: Int { get }

  /// The version of this code; see ``StateMachine/version``. The default is 1.
  static var version: Int { get }

  /// Returns the first version that knows the command; see ``StateMachine/version(of:)``.
  static func version(of command: Command) -> Int

  /// Throws if a command must not be proposed; see ``StateMachine/validate(_:)``. By default, does nothing.
  static func validate(_ command: Command) throws
}

extension DurableStateMachine {
  /// Returns 0, so the data counts as empty.
  public var dataBytes: Int { 0 }

  /// Accepts every command.
  public static func validate(_ command: Command) {}

  /// The first version.
  public static var version: Int { 1 }

  /// Returns the first version.
  public static func version(of command: Command) -> Int { 1 }
}
