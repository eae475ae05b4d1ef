import RaftStateMachine

/// The thing that a rule for commands names after its `+` or `-`.
package enum ACLRuleCommands {
  /// A category, a command with its subcommands, or one subcommand.
  case commands([CommandInfo])
  /// A command with a certain first argument, as in `+select|1`.
  case firstArgument(String, of: String)
  /// A command or a category that only Redis has. The rule is kept, so that it holds if a later version adds the command.
  case absent

  /// Reads a rule in lowercase. Returns nil if it names nothing.
  package init?(rule: String) {
    let name = String(rule.dropFirst())
    if let commands = CommandTable.commands(named: name) {
      self = .commands(commands)
    } else if Self.absentNames.contains(name) || UnsupportedCommands.contains(name) {
      self = .absent
    } else {
      let halves = name.split(separator: "|", omittingEmptySubsequences: false).map(String.init)
      guard rule.hasPrefix("+"), halves.count == 2, !halves[1].isEmpty,
        halves[1].utf8.allSatisfy({ (0x21...0x7E).contains($0) }),
        CommandTable.find(Array(halves[0].utf8))?.subcommands.isEmpty ?? Self.absentNames.contains(halves[0])
      else { return nil }
      self = .firstArgument(halves[1], of: halves[0])
    }
  }

  /// Returns the lowest feature level at which all nodes can read a rule.
  static func level(of rule: String) -> UInt8 {
    let name = String(rule.dropFirst())
    if name == "@json" { return FeatureLevel.ofDocuments }
    if name == "@bloom" || UnsupportedCommands.contains(name) { return FeatureLevel.ofRedis88 }
    if name.hasPrefix("@") { return FeatureLevel.lowest }
    // Version 0.6 knows these names, although no list of commands has them.
    if absentNames.contains(String(name.prefix { $0 != "|" })) { return FeatureLevel.ofKeyEffects }
    let level = FeatureLevel.ofCommand(name)
    return CommandTable.commands(named: name) == nil ? max(level, FeatureLevel.ofKeyEffects) : level
  }

  /// The names that version 0.6 accepts in rules without having the command. One stays here after its command is added, so
  /// that its rules need no higher level.
  private static let absentNames: Set<String> = {
    let groups: [(prefix: String, names: String)] = [
      ("", "save bgsave bgrewriteaof lastsave shutdown failover psync migrate restore-asking swapdb"),
      ("", "debug pfdebug pfselftest lolwut module"),
      ("module|", "load loadex unload list help"),
      ("client|", "pause unpause"),
      ("cluster|", "meet forget replicate failover reset links count-failure-reports"),
      ("cluster|", "bumpepoch set-config-epoch saveconfig countkeysinslot getkeysinslot"),
      ("cluster|", "setslot addslots addslotsrange delslots delslotsrange flushslots"),
      ("function|", "dump restore"),
      ("latency|", "graph"),
      ("memory|", "stats malloc-stats"),
      ("script|", "debug"),
    ]
    return Set(groups.flatMap { group in group.names.split(separator: " ").map { "\(group.prefix)\($0)" } })
  }()
}
