/// A command of a ``TypedStateMachine``, with its own types for the reply and for a refusal. See <doc:CommandsAndRetries>.
///
/// Its fields may change like those of any command of a ``CodableStateMachine``; see <doc:UpgradingYourMachine>.
public protocol TypedCommand<State>: Codable, Sendable {
  /// The state machine that lists this command.
  associatedtype State: TypedStateMachine
  /// The result of the command: a `Codable` type, or `Void`.
  associatedtype Reply: Sendable
  /// The error with which the command refuses.
  associatedtype Failure: Error & Codable = Never

  /// The name under which logs store the command. Never change it; the type itself may be renamed.
  static var name: String { get }

  /// The first ``CodableStateMachine/version`` of the state machine that has this command. The default is 1.
  static var version: Int { get }

  /// The first version that applies this particular command as this code does, such as 2 if it sets a field that version 2
  /// has added. The default is ``version``. See <doc:UpgradingYourMachine#Add-a-field>.
  var minimumMachineVersion: Int { get }

  /// Throws if the command must not be proposed, as with a number that could overflow in ``apply(to:at:)``. It runs only
  /// where the command is proposed, and never on the log, so its rules may change with any release. See
  /// <doc:CommandsAndRetries#Reject-bad-input>. By default, does nothing.
  func validate() throws

  /// Applies the command. It must be deterministic: no clock, no randomness, and no result that depends on the order of
  /// a `Dictionary` or `Set`.
  ///
  /// - Throws: A refusal, which `propose` throws to its caller. The replica undoes the command's changes to each
  ///   ``Table``. Other fields keep theirs, so throw before you change those.
  func apply(to state: inout State, at context: ApplyContext) throws(Failure) -> Reply

  /// Whether the library may read and write the command's fields in memory, instead of calling its `Codable` methods. Declare it only
  /// for a struct whose conformance the compiler makes, without `CodingKeys`. The stored bytes stay the same. The default is
  /// false; see <doc:CommandsAndRetries#Make-a-command-cheaper>.
  static var hasPlainFields: Bool { get }

  /// Exists only for replies that can be stored. A constraint on ``Reply`` would exclude `Void`.
  @_documentation(visibility: package)
  static func requireCodableReply()

  /// Applies the command, and wraps its reply or its refusal. As a requirement, it is compiled for each type of command, and
  /// so looks up no types.
  @_documentation(visibility: package)
  func reply(applyingTo state: inout State, at context: ApplyContext) -> AnyTypedReply<State>

  /// Makes the code that decodes and applies the command. It is a requirement for the same reason.
  @_documentation(visibility: package)
  static func makeRunner(isOfLibrary: Bool) -> CommandRunner
}

extension TypedCommand {
  /// The first version.
  @inlinable public static var version: Int { 1 }

  /// The command is coded by its `Codable` methods.
  @inlinable public static var hasPlainFields: Bool { false }

  /// Accepts the command.
  @inlinable public func validate() {}

  /// The version of the type.
  @inlinable public var minimumMachineVersion: Int { Self.version }

  @_documentation(visibility: package)
  @available(
    *, unavailable,
    message:
      "apply must return a Codable type or Void, and may throw only a Codable type that it names, as in throws(MyError)"
  )
  public static func requireCodableReply() {}
}

extension TypedCommand where Reply: Codable {
  @_documentation(visibility: package)
  public static func requireCodableReply() {}
}

extension TypedCommand where Reply == Void {
  @_documentation(visibility: package)
  public static func requireCodableReply() {}
}

/// A ``CodableStateMachine`` whose commands are separate types, each with its own reply. It only has the state, and a
/// list of those types. See <doc:CommandsAndRetries>.
public protocol TypedStateMachine: CodableStateMachine
where Command == AnyTypedCommand<Self>, Outcome == AnyTypedReply<Self> {
  /// All types of commands, in any order. A replica decodes its log with them, so keep a type here for as long as a log
  /// or a backup may hold it.
  static var commands: [any TypedCommand<Self>.Type] { get }

  /// The types of queries that a ``ReplicaClient`` may send. By default, there are none.
  static var queries: [any TypedQuery<Self>.Type] { get }

  /// Returns the first of the ``commands`` with a name. As a requirement, it is compiled for each machine, and so looks up no types.
  @_documentation(visibility: package)
  static func commandType(named name: String) -> (any TypedCommand<Self>.Type)?
}

extension TypedStateMachine {
  @_documentation(visibility: package)
  @inlinable
  public static func commandType(named name: String) -> (any TypedCommand<Self>.Type)? {
    for command in commands where command.name == name { return command }
    return libraryCommand(named: name)
  }

  /// Lets the command apply itself.
  @inlinable
  public mutating func apply(_ command: AnyTypedCommand<Self>, at context: ApplyContext) -> AnyTypedReply<
    Self
  > {
    var reply = command.value.reply(applyingTo: &self, at: context)
    reply.isUnwrapped = true
    return reply
  }

  /// Returns the command's ``TypedCommand/minimumMachineVersion``, and at least the version of its type.
  @inlinable
  public static func version(of command: AnyTypedCommand<Self>) -> Int {
    max(type(of: command.value).version, command.value.minimumMachineVersion)
  }

  /// Lets the command validate itself.
  @inlinable
  public static func validate(_ command: AnyTypedCommand<Self>) throws { try command.value.validate() }

  /// The mistake in ``commands``; nil if there is none.
  package static var faultOfCommands: String? {
    for (position, command) in commands.enumerated() {
      if let other = commands[..<position].first(where: { $0.name == command.name }) {
        return
          "\(Self.self).commands has two commands with the name '\(command.name)': \(other) and \(command)"
      }
      if libraryCommand(named: command.name) != nil {
        return "\(command) has the name '\(command.name)', which belongs to a command of the library"
      }
      if command.version > version {
        return "\(command) has version \(command.version), so \(Self.self).version must be at least that"
      }
    }
    return nil
  }
}

extension TypedCommand {
  /// Throws unless the stored name leads back to this type.
  static func checkListing() throws(ReplicaOptionsError) {
    if isListed { return }
    throw .unlisted(Self.self, in: State.self)
  }
}
