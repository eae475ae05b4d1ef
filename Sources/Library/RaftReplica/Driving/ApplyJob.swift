import RaftCore

/// Committed entries, together with the applier that a driver has lent out for them. The job touches nothing
/// else, so the driver can receive inputs while it runs, however long that takes.
///
/// Its owner reuses it. Between two loans, it holds a blank applier.
package struct ApplyJob: Sendable {
  package internal(set) var applier: any AnyApplier
  var work: ApplyBatch

  /// Applies the entries, or as many as there is time for.
  package mutating func run(until isOverdue: () -> Bool) { applier.perform(&work, until: isOverdue) }
}
