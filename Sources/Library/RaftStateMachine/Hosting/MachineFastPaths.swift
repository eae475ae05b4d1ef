import RaftCore
import RaftStore

/// The ways in which a state machine of this package keeps its long commands and queries from delaying others.
///
/// Each replica has one such object, which is used only on its loop, except to run queries. It holds the
/// summary: the parts of the state that the loop needs for every request, or while the machine is busy.
package protocol MachineFastPaths<Machine>: AnyObject {
  associatedtype Machine: StateMachine

  /// Whether the summary may be used. It may not while the replica has no state, or reapplies its log.
  var isAvailable: Bool { get set }
  /// The memory of the changes that the machine remembers for its watchers.
  var historyBytes: Int { get }

  /// Copies the parts of the summary that must be current. It is called after every change, so it must be cheap.
  func summarize(_ machine: borrowing Machine)
  /// Copies the parts that are costly and may lag. It is called a few times per second while the machine changes.
  func summarizeRarely(_ machine: borrowing Machine)
  /// Answers a query from the summary. Returns nil if the answer isn't in it.
  func recall(_ query: Machine.Query) -> Machine.Answer?
  /// Answers a query within a small budget. The machine's state must stay the same.
  func readBriefly(
    _ machine: inout Machine, _ query: Machine.Query, at moment: ReadContext,
    into result: inout Result<Machine.Answer, ReplicaError>
  ) -> BoundedReadResult
  /// Answers a query without that budget.
  func read(_ machine: Machine, _ query: Machine.Query, at moment: ReadContext) -> Machine.Answer
  /// The command that only advances the machine's time; nil if no read ends as ``BoundedReadResult/needsTick``.
  var tick: Machine.Command? { get }
  /// Returns true only if the command's encoding is certain to be decodable. The node then spares itself the trial.
  func isSurelyReadable(_ command: Machine.Command) -> Bool
  /// Returns a copy on which another thread can run a query while the machine changes. If the machine's state is stored, the copy
  /// must read from the view.
  func detach(
    _ machine: Machine, for query: Machine.Query, in view: MachineStateView?, as long: BackgroundQueryHandle
  ) -> Machine
  /// Returns the stored records that a command will probably read.
  func wantedRecords(of command: Machine.Command) -> [PrefetchRequest]
  /// Returns the stored records that a query will probably read.
  func wantedRecords(ofQuery query: Machine.Query) -> [PrefetchRequest]
  /// Returns the notable changes that the summary has gained since the last call.
  func takeNotableChanges() -> [AuditEvent]

  /// Moves the work that the log's commands have done since the last call into an empty list. Returns false, and no list, unless
  /// several tenants share the machine.
  func takeCharges(into list: inout [TenantCharge]) -> Bool
  /// Returns the tenant whose turn a long query takes.
  func tenant(of query: Machine.Query) -> UInt64
}

extension MachineFastPaths {
  package var historyBytes: Int { 0 }
  package func takeCharges(into list: inout [TenantCharge]) -> Bool { false }
  package func tenant(of query: Machine.Query) -> UInt64 { 0 }
  package var tick: Machine.Command? { nil }
  package func read(_ machine: Machine, _ query: Machine.Query, at moment: ReadContext) -> Machine.Answer {
    machine.read(query)
  }
  package func wantedRecords(of command: Machine.Command) -> [PrefetchRequest] { [] }
  package func wantedRecords(ofQuery query: Machine.Query) -> [PrefetchRequest] { [] }
  package func takeNotableChanges() -> [AuditEvent] { [] }
  package func isSurelyReadable(_ command: Machine.Command) -> Bool { false }
}
