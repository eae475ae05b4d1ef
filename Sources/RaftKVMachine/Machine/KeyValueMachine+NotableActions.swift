import RaftCore
import RaftStateMachine
import RaftText

extension KeyValueMachine {
  /// The number of notable changes that the machine keeps for its replica.
  private static var notableMax: Int { 256 }

  /// Turns the deeds of a command that has ended into a notable change.
  mutating func concludeDeeds(of command: KeyValueCommand) {
    let deeds = exchange(&keyspace.deeds, with: NotableActions())
    guard let kind = deeds.kept.first?.kind else { return }
    let login = if case .by(let login, _) = command { login } else { Login.anonymous }
    var text = deeds.kept.map(\.text).joined(separator: ", ")
    if deeds.count > deeds.kept.count { text += ", and \(deeds.count - deeds.kept.count) more" }
    if notable.count == Self.notableMax { notable.removeFirst() }
    notable.append(
      NotableChange(
        kind, "\(text): user \(login.user.quotedName)", revision: keyspace.revision, time: keyspace.date,
        keys: deeds.kept.map(\.keys).max() ?? 0))
  }
}
