import RaftStore

/// The ways in which a state machine of this package keeps its long commands and queries from delaying others.
package struct MachineShortcuts<Machine: StateMachine>: Sendable {
  /// Answers to a few queries that were copied from the machine. Returns nil for any other query.
  package typealias Summary = @Sendable (Machine.Query) -> Machine.Answer?
  /// Lets other threads run. A long query calls it every few dozen records.
  package typealias Pause = @Sendable () -> Void

  /// Copies the answers that are costly and may lag. It is called a few times per second while the machine changes.
  package let summarizeRarely: @Sendable (Machine) -> Summary
  /// Copies all answers that the loop needs while the machine is busy, after every change. It gets the latest result
  /// of ``summarizeRarely``.
  package let summarize: @Sendable (Machine, _ rare: @escaping Summary) -> Summary
  /// Answers a query within a small budget. Returns nil if that isn't enough.
  let readBriefly: @Sendable (Machine, Machine.Query) -> Machine.Answer?
  /// Returns a copy that another thread can query while the machine changes. If the machine's state is stored, the copy
  /// must read from the view.
  let detach: @Sendable (Machine, MachineStateView?, @escaping Pause) -> Machine
  /// Tells a machine whose state was loaded the feature level of that state.
  package let resume: @Sendable (inout Machine, _ level: UInt8) -> Void

  package init(
    summarizeRarely: @escaping @Sendable (Machine) -> Summary,
    summarize: @escaping @Sendable (Machine, _ rare: @escaping Summary) -> Summary,
    readBriefly: @escaping @Sendable (Machine, Machine.Query) -> Machine.Answer?,
    detach: @escaping @Sendable (Machine, MachineStateView?, @escaping Pause) -> Machine,
    resume: @escaping @Sendable (inout Machine, _ level: UInt8) -> Void = { _, _ in }
  ) {
    (self.summarizeRarely, self.resume) = (summarizeRarely, resume)
    (self.summarize, self.readBriefly, self.detach) = (summarize, readBriefly, detach)
  }
}

/// A state machine that has ``MachineShortcuts``.
package protocol MachineWithShortcuts: StateMachine {
  static var shortcuts: MachineShortcuts<Self> { get }
}

extension StateMachine {
  /// The machine's shortcuts; nil if it has none.
  static var knownShortcuts: MachineShortcuts<Self>? {
    func open<Other: MachineWithShortcuts>(_: Other.Type) -> Any { Other.shortcuts }
    guard let type = self as? any MachineWithShortcuts.Type else { return nil }
    return open(type) as? MachineShortcuts<Self>
  }
}
