/// An error that lists invalid options.
public struct ReplicaOptionsError: Error, Hashable, Sendable, CustomStringConvertible {
  /// One sentence for each invalid option.
  public let faults: [String]

  package init(faults: [String]) { self.faults = faults }

  /// Returns the error for a type of command that its state machine doesn't list.
  package static func unlisted(_ command: Any.Type, in machine: Any.Type) -> Self {
    Self(faults: ["\(command) is missing from \(machine).commands"])
  }

  /// All errors, separated by semicolons.
  public var description: String { faults.joined(separator: "; ") }
}
