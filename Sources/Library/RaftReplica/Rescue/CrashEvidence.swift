import RaftCore
import RaftText

/// What the members have said about one command that has crashed some of them, and what follows from it.
struct CrashEvidence {
  /// The record of any member that waits before the command.
  let record: TrapRecord
  /// The current members, with their recent notes.
  let members: [(member: Member, note: RescueNote?)]
  /// Whether every member from the command's entry onward is still one.
  let hasAllMembers: Bool
  /// The decisions in the log about this command, committed or not.
  let decisions: [LoggedDecision]
  /// Whether the state machine has its own files, which may hold a part of the command.
  let hasOwnFiles: Bool

  private func report(in note: RescueNote?) -> TrapReport? {
    note?.report.flatMap { $0.record.position == record.position ? $0 : nil }
  }

  var reports: [TrapReport] { members.compactMap { report(in: $0.note) } }

  /// The reports that no decision in the log has answered.
  var openReports: [TrapReport] {
    reports.filter { report in !decisions.contains { $0.ends(report.record) } }
  }

  var name: Bytes { reports.first { !$0.name.isEmpty }?.name ?? [] }

  /// The members whose state includes the command.
  var finishers: [String] { addresses { $0.map { $0.applied >= record.position.index } ?? false } }

  /// The members that may have finished the command, or may be about to.
  private var unproven: [String] {
    let proofs = openReports.filter { $0.record.cause == .firstAttempt }
    return addresses { !(report(in: $0).map(proofs.contains) ?? false) }
  }

  private func addresses(where isIncluded: (RescueNote?) -> Bool) -> [String] {
    members.filter { isIncluded($0.note) }.map(\.member.address)
  }

  /// Whether nobody has ever finished the command, and nobody will without a later entry.
  ///
  /// Counter-example to asking only a majority, or only the voters: a learner with another build has acknowledged the command.
  var isProven: Bool { unproven.isEmpty && hasAllMembers && decisions.isEmpty && !hasOwnFiles }

  /// The decision that needs no operator; nil if there is none. A new build gets its chance before anything is skipped.
  var automaticDecision: CommandDecision? {
    let rebuilt = openReports.filter(\.hasOtherBuild)
    if !rebuilt.isEmpty { return retry(of: rebuilt) }
    return isProven ? skip : nil
  }

  var skip: CommandDecision { CommandDecision(kind: .skip, position: record.position, name: name) }

  func retry(of reports: [TrapReport]) -> CommandDecision {
    CommandDecision(kind: .retry, position: record.position, records: reports.map(\.record.id))
  }

  private var risk: String {
    let former = finishers + addresses { report(in: $0)?.wasApplied == true }
    guard former.isEmpty else {
      return
        "The command was applied by \(TextFormatting.list(former)), so a skip loses a write that may have been acknowledged, "
        + "and may change the outcomes of later commands."
    }
    let suspects = unproven + (hasAllMembers ? [] : ["a former member"])
    let files = hasOwnFiles ? " The state machine's own files must not hold a part of it." : ""
    guard !suspects.isEmpty else { return "No member has ever finished it, so a skip loses nothing." + files }
    return
      "There is no proof that it was never finished by \(TextFormatting.list(suspects)). If it was, a skip loses a write "
      + "that may have been acknowledged." + files
  }

  var status: CrashedCommand {
    var command = CrashedCommand(revision: record.revision, name: name)
    (command.waiting, command.applied, command.risk) = (addresses { report(in: $0) != nil }, finishers, risk)
    return command
  }
}

extension CrashedCommand {
  init(revision: UInt64, name: Bytes) {
    self.init()
    self.revision = revision
    self.name = name.isEmpty ? "" : name.legible(upTo: ApplyingOperationMarker.nameBytesMax, isProse: true)
  }
}
