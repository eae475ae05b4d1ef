/// A state machine that only needs ``apply(_:at:)``. Its commands and snapshots are encoded through `Codable`.
///
/// Like every ``StateMachine``, it must be deterministic: no clock, no randomness, and no result that depends on
/// the order of a `Dictionary` or `Set`. It must be a value, because snapshots are taken from a copy. A class is
/// refused at the start. Avoid classes in its fields too: if the replica sees one, each snapshot holds it up while it
/// copies the whole state, and it looks at only one element of each collection. If it misses an object that
/// commands change, a snapshot can include later commands, which a restart then applies twice.
///
/// Logs and snapshots store fields and cases by name, so these changes keep them readable:
/// - A case is added or moved, or a field is moved or removed. To the old code, a removed field is a new one.
/// - An optional field is added. It is nil in old data.
/// - A field is added to the machine, or to a struct that the machine holds directly. It has the value of the
///   machine that the replica was started with.
/// - A field is added anywhere else, such as to a command or to the elements of a collection. In old data it has
///   the value that ``CodableDefaults`` gives it. Without that, a replica refuses the old state, and names the field. In an
///   old command, it is empty (zero, false, or without elements), *not* its declared default, and ``Replica/checkNotices`` warns
///   of it. If its type has no empty value, decoding fails.
///
/// If a field is missing and an unknown one is there instead, decoding fails, because it was probably renamed. A
/// renamed optional field can't be told from a new one, and is nil. To rename a field, keep its name in `CodingKeys`.
///
/// One replica gets its state from an old snapshot, and another by applying the old commands again. Both must be
/// equal. So let a new optional field start as nil, and let old commands leave a new field as old data has it,
/// until ``ApplyContext/machineVersion`` has risen. A simulated upgrade finds such differences, and so do the
/// hourly checks of a running cluster: see <doc:CodableMachines>.
public protocol CodableStateMachine: Codable, Sendable {
  /// A command, which changes the state. It may be nested at most 100 levels deep.
  associatedtype Command: Codable & Sendable
  /// The result of a command: `Void`, a `Codable` type, or a `Result` of those.
  associatedtype Outcome: Sendable

  /// Applies a command to the state. Return expected errors as values of `Outcome`.
  mutating func apply(_ command: Command, at context: ApplyContext) -> Outcome

  /// The version of this code; see ``StateMachine/version``. The default is 1.
  static var version: Int { get }

  /// Returns the first version that applies a command as this one does; see ``StateMachine/version(of:)``.
  /// Even without a version, a command is rejected if it sets a field that some member is known to lack; see
  /// <doc:UpgradingYourMachine#Add-a-field>.
  static func version(of command: Command) -> Int

  /// Throws if a command must not be proposed; see ``TypedCommand/validate()``. By default, does nothing.
  static func validate(_ command: Command) throws

  /// The fields that were a `Dictionary` and are now a ``Table``, each with the ``version`` that has changed it. A name is the
  /// field's coding key, or a path of them, as in `bank.accounts`. Keep each entry for good; see
  /// <doc:UpgradingYourMachine#Turn-a-dictionary-into-a-table>. By default, there are none.
  static var convertedTables: [String: Int] { get }

  /// Makes the code that decodes and applies its commands. As a requirement, it is compiled for each machine, and so looks up no types.
  @_documentation(visibility: package)
  static func makeRunners() -> [CommandRunner]
}

extension CodableStateMachine {
  /// The first version.
  public static var version: Int { 1 }

  /// Returns the first version.
  public static func version(of command: Command) -> Int { 1 }

  /// Accepts every command.
  @inlinable public static func validate(_ command: Command) {}

  /// No fields.
  public static var convertedTables: [String: Int] { [:] }
}
