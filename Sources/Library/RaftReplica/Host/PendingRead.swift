import RaftCore
import RaftStore

/// The caller waiting for the end of a read, whatever the state machine is.
///
/// It is `@unchecked Sendable` because only the thread that runs its query touches the answer, until the loop learns of the end.
@usableFromInline
class PendingRead: @unchecked Sendable {
  /// The time of its arrival, in nanoseconds.
  final var begin: UInt64 = 0
  /// The number of linearizable reads that it counts as.
  final var clients = 0
  /// Whether it is linearizable, and hasn't waited for a tick yet. One tick is enough, because the leader stamps it after
  /// the read has begun.
  final var mayAwaitTick = false

  @usableFromInline
  init() {}

  /// Runs the query within the small budget, and keeps the answer.
  func run(on applier: inout any AnyApplier, at moment: ReadContext) -> BoundedReadResult { .answered }

  /// Returns a function that does the same on a frozen copy, without that budget; nil if the machine has no such copies.
  func detach(
    from applier: any AnyApplier, in view: MachineStateView?, for long: BackgroundQueryHandle,
    at moment: ReadContext
  ) -> (@Sendable () -> Void)? { nil }

  /// The tenant whose turn it takes if it is long.
  var tenant: UInt64 { 0 }

  /// Passes the answer to the caller.
  func succeed() {}

  /// Tells the caller why the read didn't run.
  func fail(_ error: ReplicaError) {}
}

/// A pending read with its result. The result's whole type is the parameter, so that no step asks the runtime for it.
@usableFromInline
class ReadResultWaiter<Value>: PendingRead, @unchecked Sendable {
  @usableFromInline final var result: Value
  @usableFromInline let handler: (Value) -> Void

  @inlinable
  init(result: Value, handler: @escaping (Value) -> Void) {
    self.result = result
    self.handler = handler
    super.init()
  }

  override func succeed() { pass(&result) }

  /// Passing the property itself would copy it.
  @inline(never)
  private func pass(_ result: inout Value) { handler(result) }
}

/// A caller that has no query, and only waits until the state is current.
final class ReadBarrierWaiter: ReadResultWaiter<Result<Void, ReplicaError>>, @unchecked Sendable {
  override func fail(_ error: ReplicaError) { handler(.failure(error)) }
}

/// A caller that waits for the answer to a query.
@usableFromInline
final class ReadWaiter<Machine: StateMachine>: ReadResultWaiter<Result<Machine.Answer, ReplicaError>>,
  @unchecked Sendable
{
  @usableFromInline let query: Machine.Query
  /// The way to answer within a budget or on a view; nil if the machine itself must answer, however long that takes.
  var shortcuts: (any MachineFastPaths<Machine>)?

  @inlinable
  init(_ query: Machine.Query, _ handler: @escaping (Result<Machine.Answer, ReplicaError>) -> Void) {
    self.query = query
    super.init(result: .failure(.notExecuted(.stopping)), handler: handler)
  }

  override func run(on applier: inout any AnyApplier, at moment: ReadContext) -> BoundedReadResult {
    var attempt = BoundedReadResult.answered
    if let shortcuts {
      applier.lendMachine(as: Machine.self) { machine in
        attempt = shortcuts.readBriefly(&machine, query, at: moment, into: &result)
      }
    } else {
      applier.lendMachine(as: Machine.self) { result = .success($0.read(query)) }
    }
    return attempt
  }

  override var tenant: UInt64 { shortcuts?.tenant(of: query) ?? 0 }

  override func detach(
    from applier: any AnyApplier, in view: MachineStateView?, for long: BackgroundQueryHandle,
    at moment: ReadContext
  ) -> (@Sendable () -> Void)? {
    guard
      let copy = shortcuts?.detach(applier.typed(as: Machine.self).machine, for: query, in: view, as: long)
    else { return nil }
    return { [self] in if let shortcuts { result = .success(shortcuts.read(copy, query, at: moment)) } }
  }

  override func fail(_ error: ReplicaError) { handler(.failure(error)) }
}

/// A caller that looks at the machine itself, for a figure that has no query.
final class MachineInspectionWaiter<Machine: StateMachine, Value>: ReadResultWaiter<Value?>,
  @unchecked Sendable
{
  private let look: @Sendable (inout Machine) -> Value

  init(_ look: @escaping @Sendable (inout Machine) -> Value, _ handler: @escaping (Value?) -> Void) {
    self.look = look
    super.init(result: nil, handler: handler)
  }

  override func run(on applier: inout any AnyApplier, at moment: ReadContext) -> BoundedReadResult {
    applier.lendMachine(as: Machine.self) { machine in result = look(&machine) }
    return .answered
  }

  override func fail(_ error: ReplicaError) { handler(nil) }
}
