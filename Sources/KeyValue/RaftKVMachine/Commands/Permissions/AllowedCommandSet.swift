/// The commands and subcommands that a user's rules allow, as one bit for each.
package struct AllowedCommandSet: Hashable, Sendable {
  private static let wordCount = (CommandTable.parts.map(\.number).max() ?? 0) / 64 + 1

  /// The denials that also cover a later command with the same effect.
  ///
  /// Counter-example to separate permissions: stored users with the role `read` have `+@pubsub -publish`, and would gain the
  /// right to publish on shard channels.
  private static let impliedRules: [String: [String]] = [
    "-publish": ["-spublish"], "-xdel": ["-xdelex", "-xackdel"], "-xack": ["-xackdel"],
    "-bf.add": ["-bf.insert"], "-bf.reserve": ["-bf.insert"], "-@string": ["-@json"],
    "-mset": ["-msetex"], "-incrby": ["-increx"],
  ]

  private var words = [UInt64](repeating: 0, count: wordCount)
  /// The first arguments, in capitals, with which further commands are allowed.
  private var firstArguments: [String: Set<String>] = [:]

  /// Applies rules such as `+@read` and `-keys`, in order.
  package init(rules: [String]) {
    for rule in rules {
      apply(rule)
      for implied in Self.impliedRules[rule] ?? [] { apply(implied) }
    }
  }

  /// Removes the commands that could reach beyond an owner's namespace.
  ///
  /// - Parameter keepsManagement: Whether those stay with which it manages that namespace.
  mutating func confineToOwner(keepsManagement: Bool = false) {
    for info in CommandTable.parts
    where info.touchedState ?? .cluster == .cluster || info.touchedState == .management && !keepsManagement {
      words[info.number / 64] &= ~(1 << UInt64(info.number % 64))
      firstArguments[info.name] = nil
    }
  }

  private mutating func apply(_ rule: String) {
    switch ACLRuleCommands(rule: rule) {
    case .commands(let commands):
      for info in commands {
        if contains(info) != rule.hasPrefix("+") { words[info.number / 64] ^= 1 << UInt64(info.number % 64) }
        if !firstArguments.isEmpty { firstArguments[info.name] = nil }
      }
    case .firstArgument(let argument, let command):
      firstArguments[command, default: []].insert(argument.uppercased())
    case .absent, nil: break
    }
  }

  /// Returns the names of the commands that this set has, and another one lacks.
  package func names(missingFrom other: AllowedCommandSet) -> [String] {
    CommandTable.parts.filter { $0.subcommands.isEmpty && contains($0) && !other.contains($0) }.map(\.name)
  }

  /// Whether another set allows all that this one does, among the commands of a feature level. With later commands, a later
  /// version could come to another verdict on the same entry.
  func isSubset(of other: AllowedCommandSet, at level: UInt8) -> Bool {
    CommandTable.parts.allSatisfy { info in
      guard info.subcommands.isEmpty, info.level <= level, !other.contains(info) else { return true }
      return !contains(info)
        && firstArguments[info.name, default: []].isSubset(of: other.firstArguments[info.name, default: []])
    }
  }

  /// Whether a rule such as `+select|1` allows a request.
  func allowsFirstArgument(of request: Words, _ info: CommandInfo) -> Bool {
    request.count > 1 && firstArguments[info.name]?.contains(request.option(1)) == true
  }

  func contains(_ info: CommandInfo) -> Bool { words[info.number >> 6] &>> UInt64(info.number & 63) & 1 == 1 }
}
