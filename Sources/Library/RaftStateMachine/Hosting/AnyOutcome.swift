import RaftCore

/// The outcome of a command on its way through code that doesn't know the state machine.
@usableFromInline
package class AnyOutcome: @unchecked Sendable {
  @inlinable init() {}

  /// Returns the outcome. The type must be the one of the replica's own machine.
  @inlinable
  package final func value<Outcome: ByteCodable>(as type: Outcome.Type) -> Outcome {
    unsafeDowncast(self, to: BoxedOutcome<Outcome>.self).outcome
  }

  package func encode(into writer: inout ByteWriter) {}
  package func encoded() -> Bytes { [] }
}

/// The only kind of ``AnyOutcome``. It is `@unchecked Sendable` because it never changes.
@usableFromInline
package final class BoxedOutcome<Outcome: ByteCodable>: AnyOutcome, @unchecked Sendable {
  @usableFromInline let outcome: Outcome

  @inlinable package init(_ outcome: consuming Outcome) {
    self.outcome = outcome
    super.init()
  }

  package override func encode(into writer: inout ByteWriter) { outcome.encode(into: &writer) }
  package override func encoded() -> Bytes { outcome.encoded() }
}

/// A decoded command on its way through the same code.
@usableFromInline
package class AnyCommand: @unchecked Sendable {
  /// Returns the command. The type must be the one of the replica's own machine.
  package final func value<Command: ByteCodable>(as type: Command.Type) -> Command {
    unsafeDowncast(self, to: BoxedCommand<Command>.self).command
  }

  /// Its name for operators.
  package var name: String { "" }
}

/// The only kind of ``AnyCommand``. It is `@unchecked Sendable` because it never changes.
@usableFromInline
package final class BoxedCommand<Command: ByteCodable>: AnyCommand, @unchecked Sendable {
  fileprivate let command: Command

  @usableFromInline package init(_ command: consuming Command) { self.command = command }

  package override var name: String { nameOfCommand(command) }
}

extension ByteCodable {
  /// Decodes a value that takes all remaining bytes of a reader.
  @inlinable @inline(__always)
  package init(whole bytes: ByteReader) throws(MalformedBytes) {
    var reader = bytes
    try self.init(from: &reader)
    try reader.expectEnd()
  }
}
