import RaftCore
import Synchronization

/// Decodes and applies one type of command. Its closures are compiled in the program's module, for that type, so the code around
/// them needs no generics.
@_documentation(visibility: package)
public final class CommandRunner: Sendable {
  /// Applies the commands of a run to the state at an address. Returns true if it stops at one that the coder can't read, and false
  /// at the end of the run.
  @usableFromInline typealias Apply =
    @Sendable (CommandCoder, inout CommandRun, _ state: UnsafeMutableRawPointer, CommandRun.Next) -> Bool
  /// Returns nil if the coder can't read the command.
  @usableFromInline typealias Decode =
    @Sendable (CommandCoder, ByteReader) throws(MalformedBytes) -> AnyCommand?

  let coder: CommandCoder
  /// Whether the command is one of the library, which the machine applies instead of the program's state.
  let isOfLibrary: Bool
  let apply: Apply
  let decode: Decode

  @usableFromInline
  init(_ coder: CommandCoder, isOfLibrary: Bool, apply: @escaping Apply, decode: @escaping Decode) {
    (self.coder, self.isOfLibrary, self.apply, self.decode) = (coder, isOfLibrary, apply, decode)
  }
}

/// The runners of a state machine.
@usableFromInline
package struct CommandRunners: Sendable {
  private let all: [CommandRunner]

  package init(of state: (some CodableStateMachine).Type) { all = state.makeRunners() }

  /// The reason why no replica can use them; nil if there is none.
  package var fault: String? { all.lazy.compactMap(\.coder.fault).first }

  /// Returns the runner with the name of a command.
  @inline(__always)
  func runner(of command: ByteReader) -> CommandRunner? {
    all.first { $0.coder.isNamed(in: command.array, command.range) }
  }

  /// Returns the coder of a type of command.
  ///
  /// - Throws: ``ReplicaOptionsError`` if the machine doesn't list the type.
  @usableFromInline
  package func coder(of type: Any.Type, in state: Any.Type) throws(ReplicaOptionsError) -> CommandCoder {
    for runner in all where runner.coder.commandType == type { return runner.coder }
    throw .unlisted(type, in: state)
  }

  /// Makes them compare each command that is coded by its layout with its `Codable` form.
  func checkLayouts() { for runner in all { runner.coder.isChecked.store(true, ordering: .relaxed) } }
}

extension CodableStateMachine {
  @_documentation(visibility: package)
  @inlinable
  public static func makeRunners() -> [CommandRunner] {
    let coder = CommandCoder(Command.self, named: nil, hasPlainFields: false)
    let runner = CommandRunner(coder, isOfLibrary: false) { coder, run, state, next in
      while let command = coder.decode(run.entry, run.range, as: Command.self) {
        let outcome = state.assumingMemoryBound(to: Self.self).pointee.apply(command, at: run.context)
        guard next(&run, run.keepsOutcomes ? BoxedOutcome(CodableMachine<Self>.Outcome(outcome)) : nil) else {
          return false
        }
      }
      return true
    } decode: { coder, bytes throws(MalformedBytes) in
      try coder.decodeChecked(bytes, as: Command.self).map { BoxedCommand(CodableMachine<Self>.Command($0)) }
    }
    return [runner]
  }
}

extension TypedStateMachine {
  @_documentation(visibility: package)
  public static func makeRunners() -> [CommandRunner] {
    commands.map { $0.makeRunner(isOfLibrary: false) }
      + libraryCommands.map { $0.makeRunner(isOfLibrary: true) }
  }
}

extension TypedCommand {
  @_documentation(visibility: package)
  @inlinable
  public static func makeRunner(isOfLibrary: Bool) -> CommandRunner {
    let coder = CommandCoder(Self.self, named: name, hasPlainFields: hasPlainFields)
    return CommandRunner(coder, isOfLibrary: isOfLibrary) { coder, run, state, next in
      // The program may have given its machine an `apply` for all commands. If the first reply shows that it hasn't, the
      // others need no wrapper.
      var isUnwrapped = false
      while let command = coder.decode(run.entry, run.range, as: Self.self) {
        let state = state.assumingMemoryBound(to: State.self)
        guard !isUnwrapped else {
          let result = command.result(applyingTo: &state.pointee, at: run.context)
          run.hasThrown = result.isRefusal
          guard
            next(
              &run,
              run.keepsOutcomes ? BoxedOutcome(CodableMachine<State>.Outcome(AnyTypedReply(result))) : nil)
          else { return false }
          continue
        }
        let reply = state.pointee.apply(AnyTypedCommand(command), at: run.context)
        isUnwrapped = reply.isUnwrapped
        run.hasThrown = reply.isRefusal
        guard next(&run, run.keepsOutcomes ? BoxedOutcome(CodableMachine<State>.Outcome(reply)) : nil) else {
          return false
        }
      }
      return true
    } decode: { coder, bytes throws(MalformedBytes) in
      try coder.decodeChecked(bytes, as: Self.self).map {
        BoxedCommand(CodableMachine<State>.Command(AnyTypedCommand($0)))
      }
    }
  }
}
