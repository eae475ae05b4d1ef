/// The error of a ``TypedCommand`` that sets a field or a case which the code of some member lacks. The command wasn't
/// proposed. Send it without that field, or again after the upgrade; see <doc:UpgradingYourMachine>.
public struct UnsupportedCommandError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The stored names that lead to the field or case, as in `place.address.floor`. It begins with the command's name.
  public let field: String
  /// The address of a member that lacks it.
  public let member: String

  package init(field: String, member: String) { (self.field, self.member) = (field, member) }

  /// A description for logs.
  public var description: String {
    "not executed: the command uses '\(field)', which the code of member \(member) lacks; leave it out until all members "
      + "run the same code"
  }
}
