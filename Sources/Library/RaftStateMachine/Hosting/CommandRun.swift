import RaftCore

/// The current one of several commands that follow each other in an entry. A machine applies them in a loop of its own, so it
/// prepares only once for all of them.
@usableFromInline
package struct CommandRun {
  /// Takes the outcome of the current command. Moves the run to the next command and returns true, or else ends it.
  @usableFromInline package typealias Next = (inout CommandRun, AnyOutcome?) -> Bool

  @usableFromInline package let entry: Bytes
  /// The place of the command in the entry.
  @usableFromInline package var range: Range<Int>
  @usableFromInline package var context: ApplyContext
  /// Whether anybody needs the outcomes. If not, the machine may pass nil.
  @usableFromInline package let keepsOutcomes: Bool
  /// Whether the latest command has thrown. Only the machine uses it.
  @usableFromInline package var hasThrown = false

  package init(_ command: ByteReader, at context: ApplyContext, keepsOutcomes: Bool) {
    (entry, range) = (command.array, command.offset..<command.offset + command.remaining)
    (self.context, self.keepsOutcomes) = (context, keepsOutcomes)
  }

  @inlinable package var command: ByteReader { ByteReader(entry, in: range) }
}

extension HostedMachine {
  /// Decodes and applies a single command. Returns its outcome if the caller keeps it.
  package mutating func apply(_ command: ByteReader, at context: ApplyContext, keepsOutcome: Bool)
    throws(MalformedBytes) -> AnyOutcome?
  {
    var (run, kept) = (CommandRun(command, at: context, keepsOutcomes: keepsOutcome), AnyOutcome?.none)
    try apply(&run) { _, outcome in
      kept = outcome
      return false
    }
    return kept
  }
}
