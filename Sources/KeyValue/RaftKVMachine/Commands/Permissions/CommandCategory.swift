/// The command categories of Redis, for use in rules.
package enum CommandCategory {
  /// All categories, in the order of `ACL CAT`. Some have no commands here, but rules may still name them.
  package static let all = [
    "keyspace", "read", "write", "set", "sortedset", "list", "hash", "string", "bitmap", "hyperloglog", "geo",
    "stream", "pubsub", "admin", "fast", "slow", "blocking", "dangerous", "connection", "transaction",
    "scripting", "json",
  ]

  /// Returns the categories for the flags of a command. A flag that starts with `@` is itself a category.
  static func names(of words: [String]) -> [String] {
    var names = words.filter { $0.hasPrefix("@") }.map { String($0.dropFirst()) }
    if words.contains("write") { names.append("write") }
    if words.contains("readonly") { names.append("read") }
    for word in ["blocking", "pubsub"] where words.contains(word) { names.append(word) }
    if words.contains("admin") { names += ["admin", "dangerous"] }
    names.append(words.contains("fast") ? "fast" : "slow")
    return all.filter(names.contains)
  }
}

extension CommandTable {
  /// All commands and subcommands, in alphabetical order.
  package static let parts: [CommandInfo] = all.flatMap { [$0] + $0.subcommands }

  /// The parts in each category. Rules name categories so often that a search for each would delay a start with many users.
  private static let partsByCategory: [String: [CommandInfo]] = Dictionary(
    uniqueKeysWithValues: CommandCategory.all.map { category in
      (category, parts.filter { $0.categories.contains(category) })
    })

  /// Returns the commands for a word in a rule, such as `@read`, `get`, `client` with all its subcommands, or
  /// `client|kill`. Returns nil if the word is unknown.
  package static func commands(named word: String) -> [CommandInfo]? {
    if word == "@all" { return parts }
    if word == "@bloom" { return parts.filter { $0.name.hasPrefix("bf.") } }
    if word.hasPrefix("@") { return partsByCategory[String(word.dropFirst())] }
    guard let parent = find(Array(word.prefix { $0 != "|" }.utf8)) else { return nil }
    if parent.name == word { return [parent] + parent.subcommands }
    return parent.subcommands.first { $0.name == word }.map { [$0] }
  }
}
