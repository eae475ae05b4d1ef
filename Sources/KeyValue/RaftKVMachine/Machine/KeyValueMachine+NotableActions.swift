import RaftCore
import RaftStateMachine
import RaftText

extension KeyValueMachine {
  /// The number of notable changes that the machine keeps for its replica.
  private static var notableMax: Int { 256 }

  /// Turns the notable actions of a command that has ended into a notable change.
  mutating func concludeNotableActions(of command: KeyValueCommand) {
    let notableActions = exchange(&keyspace.notableActions, with: CommandAuditNotes())
    guard let kind = notableActions.kept.first?.kind else { return }
    var text = notableActions.kept.map(\.text).joined(separator: ", ")
    if notableActions.count > notableActions.kept.count {
      text += ", and \(notableActions.count - notableActions.kept.count) more"
    }
    if notable.count == Self.notableMax { notable.removeFirst() }
    notable.append(
      AuditEvent(
        kind, "\(text): user \(command.login.user.quotedName)", revision: keyspace.revision,
        time: keyspace.date,
        keys: notableActions.kept.map(\.keys).max() ?? 0))
  }
}
