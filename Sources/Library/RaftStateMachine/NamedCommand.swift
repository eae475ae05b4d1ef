/// A command that can tell an operator what it is.
package protocol NamedCommand {
  /// The name, and the user if that is known. It has no arguments, because they may be secret.
  var nameForOperators: String { get }
}

/// Returns the name of any command: its own, or that of its case or type.
package func nameOfCommand(_ command: Any) -> String {
  if let named = command as? any NamedCommand { return named.nameForOperators }
  let mirror = Mirror(reflecting: command)
  guard mirror.displayStyle == .enum else { return "\(mirror.subjectType)" }
  return mirror.children.first?.label ?? "\(command)"
}
