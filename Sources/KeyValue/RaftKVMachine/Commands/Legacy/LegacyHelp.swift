/// The reply to OBJECT HELP in older log entries.
///
/// Counter-example to replacing it: a script stores a line of the reply, and replicas of two versions then differ.
enum LegacyHelp {
  /// Returns the purpose of a subcommand without ``Rules/isolatesNamespaces``; nil if it's the same as with it.
  static func summary(of name: String) -> Substring? {
    switch name {
    case "object|freq": "Fails, because the data doesn't record how often a key is read"
    case "object|idletime": "Gives 0, because the data doesn't record when a key was read"
    default: nil
    }
  }

  /// The whole reply without ``Rules/hasOwnHelp``, which is that of Redis 7.0.
  static var lines: [String] {
    [
      "OBJECT <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
      "ENCODING <key>",
      "    Return the kind of internal representation used in order to store the value",
      "    associated with a <key>.",
      "FREQ <key>",
      "    Return the access frequency index of the <key>. The returned integer is",
      "    proportional to the logarithm of the recent access frequency of the key.",
      "IDLETIME <key>",
      "    Return the idle time of the <key>, that is the approximated number of",
      "    seconds elapsed since the last access to the key.",
      "REFCOUNT <key>",
      "    Return the number of references of the value associated with the specified",
      "    <key>.",
      "HELP",
      "    Prints this help.",
    ]
  }
}
