import ArgumentParser
import RaftKVSupport
import RaftProcess
import RaftSystem

/// The options of a node from all sources. The command line overrides the environment, which overrides the
/// file of `--config`. The result is one command line, so all values pass the same checks.
package struct MergedNodeOptions {
  /// The value of an option, and where it comes from.
  package struct ValueWithSource: Hashable {
    package let name: String
    /// The value; `true` or `false` for a flag.
    package let value: String
    package let origin: String
  }

  /// The options that are in force, in the order of their sources.
  package private(set) var given: [ValueWithSource] = []
  /// The command line with the options of the other sources.
  package private(set) var arguments: [String]
  /// Remarks on variables that have no effect.
  package private(set) var warnings: [String] = []
  /// The names of all options without dashes, in the order of their declaration.
  package let names: [String]
  private let flags: [String]
  /// The options that a rival from an earlier source has replaced.
  private var replaced: [ValueWithSource] = []
  /// The options of encryption that a source leaves empty.
  private var emptySecrets: [ValueWithSource] = []
  /// The variables that begin like ours, and name no option.
  private var strayVariables: [String] = []

  package static let commandLine = "command line"
  private static let prefix = "RAFTNODE_"
  /// Options that replace each other. A shell may have `RAFTNODE_KEY` for its commands, and start a node
  /// with `--certificate`.
  private static let rivals = [
    "key": ["certificate", "certificate-key", "authority"], "certificate": ["key"], "store": ["database"],
    "database": ["store"],
  ]

  /// Collects the options that `type` declares.
  package init(
    of type: any ParsableArguments.Type, _ arguments: [String], environment: [String: String]
  ) throws(UsageError) {
    let declared = Mirror(reflecting: type.init()).children
      .map { (name: optionName(ofProperty: $0.label ?? ""), isFlag: $0.value is Flag<Bool>) }
      .filter { !["database-flag", "check-config"].contains($0.name) }
    (names, flags) = (declared.map(\.name), declared.filter(\.isFlag).map(\.name) + ["database"])
    self.arguments = arguments
    given = options(in: arguments)
    try add(options(in: environment))
    if let path = given.first(where: { $0.name == "config" })?.value {
      let file = try ConfigurationFile(at: try ArgumentParsing.path(path))
      warnings += file.warnings
      try add(try options(in: file))
    }
    try addCertificateBesideKey()
    try checkStrayVariables()
    try checkEmptySecrets()
  }

  /// Returns the variable of an option.
  package static func variable(of name: String) -> String {
    prefix + name.uppercased().replacing("-", with: "_")
  }

  /// Returns the origins of the options that a message names, unless they are on the command line.
  package func origins(namedIn message: String) -> [String] {
    let words = message.split { !$0.isLetter && $0 != "-" }
    return given.filter { $0.origin != Self.commandLine && words.contains("--\($0.name)") }
      .map { "--\($0.name) is from \($0.origin)" }
  }

  /// Returns the error for the Redis directives on the command line, after the parser has refused it; nil if there are none.
  package var refusalOfRedisOptions: String? {
    let options = arguments.filter { $0.hasPrefix("--") }.map { String($0.dropFirst(2).prefix { $0 != "=" }) }
    return RedisConfDirectiveAdvice.refusal(ofAll: options.filter { !names.contains($0) })
  }

  /// Without an authority, a certificate is for clients, and so it is no rival of the key.
  ///
  /// A certificate from a lower source than the key stays ignored. It may be a leftover, and clients that trust only the cluster's
  /// key would fail if the node began to present it.
  private mutating func addCertificateBesideKey() throws(UsageError) {
    guard !(given + replaced).contains(where: { $0.name == "authority" && !$0.value.isEmpty }) else { return }
    guard given.contains(where: { $0.name == "certificate" }) else {
      if let ignored = replaced.first(where: { $0.name == "certificate" && !$0.value.isEmpty }) {
        warnings.append(
          "the certificate from \(ignored.origin) is ignored, because --key overrides it; "
            + "to present it to clients, give it in the same way as the key")
      }
      return
    }
    for option in replaced where ["key", "certificate-key"].contains(option.name) {
      try add([option], rivals: [:])
    }
  }

  /// Adds the options that no earlier source has decided.
  private mutating func add(_ options: [ValueWithSource], rivals: [String: [String]] = Self.rivals)
    throws(UsageError)
  {
    let decided = given.map(\.name)
    let outranked = given.flatMap { $0.value == "false" ? [] : rivals[$0.name] ?? [] }
    for option in options where !decided.contains(option.name) {
      guard !outranked.contains(option.name) else {
        replaced.append(option)
        continue
      }
      guard !option.value.isEmpty else {
        // Templates leave unused values empty. But a secret that wasn't filled in must not go unnoticed.
        if ["key", "certificate"].contains(option.name) { emptySecrets.append(option) }
        continue
      }
      guard flags.contains(option.name) else {
        given.append(option)
        arguments.append("--\(option.name)=\(option.value)")
        continue
      }
      guard let isOn = ArgumentParsing.isOn(option.value) else {
        throw UsageError("\(option.origin): \(option.name) is '\(option.value)'; it must be true or false")
      }
      given.append(ValueWithSource(name: option.name, value: "\(isOn)", origin: option.origin))
      if isOn { arguments.append("--\(option.name)") }
    }
  }

  /// Returns the options of a command line. The parser reports its faults.
  private func options(in arguments: [String]) -> [ValueWithSource] {
    arguments.indices.compactMap { position in
      let parts = arguments[position].split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
      let spelling = ParsedCommandLine.shortNames[String(parts[0])] ?? String(parts[0])
      let name = String(spelling.dropFirst(2))
      guard spelling.hasPrefix("--"), names.contains(name) else { return nil }
      let value = parts.count > 1 ? String(parts[1]) : arguments.dropFirst(position + 1).first
      return (flags.contains(name) ? "true" : value).map {
        ValueWithSource(name: name, value: $0, origin: Self.commandLine)
      }
    }
  }

  private mutating func options(in environment: [String: String]) -> [ValueWithSource] {
    environment.sorted { $0.key < $1.key }.compactMap { variable, value in
      guard variable.hasPrefix(Self.prefix) else { return nil }
      // Kubernetes sets RAFTNODE_SENTINEL_PORT for a Service named raftnode-sentinel.
      guard !(variable.hasSuffix("_PORT") && value.hasPrefix("tcp://")) else { return nil }
      if let name = names.first(where: { Self.variable(of: $0) == variable }) {
        return ValueWithSource(name: name, value: Self.content(of: value), origin: variable)
      }
      if !Self.hasOtherUse(variable, value) { strayVariables.append(variable) }
      return nil
    }
  }

  private func isGiven(_ name: String) -> Bool { given.contains { $0.name == name } }

  /// Refuses an empty secret, unless the other one protects the node. It would otherwise start without encryption.
  private mutating func checkEmptySecrets() throws(UsageError) {
    for option in emptySecrets {
      let remark = "--\(option.name) is empty in \(option.origin)"
      guard isGiven("key") || isGiven("certificate") else {
        throw UsageError("\(remark); name its file there, or remove it to run without encryption")
      }
      warnings.append("\(remark), and has no effect")
    }
  }

  /// The options that common names stand for. Beside its option, such a variable belongs to a script that has set both.
  private static let counterparts = [
    "port": "ip", "bind": "ip", "dir": "volume", "data": "volume", "data-dir": "volume",
    "data-path": "volume",
  ]

  /// Refuses a variable that is clearly meant as an option, and warns of the others. With only a warning for `RAFTNODE_PEER`, each
  /// node would form a cluster of its own.
  private mutating func checkStrayVariables() throws(UsageError) {
    for variable in strayVariables {
      let directive = variable.dropFirst(Self.prefix.count).lowercased().replacing("_", with: "-")
      let counterpart = Self.counterparts[directive]
      let refusal = [directive, directive.replacing("-", with: "")].compactMap(
        RedisConfDirectiveAdvice.refusal
      ).first
      if let refusal, counterpart.map(isGiven) != true {
        throw UsageError("\(variable) is not an option; \(refusal)")
      }
      let meant = counterpart ?? option(missedBy: directive)
      let advice = (meant ?? similar(to: variable)).map { "; did you mean \(Self.variable(of: $0))?" } ?? ""
      if let meant, !isGiven(meant) { throw UsageError("\(variable) is not an option\(advice)") }
      warnings.append("\(variable) is not an option, and has no effect\(advice)")
    }
  }

  /// Returns the option that a name misspells or abbreviates. A longer name, such as `volume-size`, may be another program's.
  private func option(missedBy name: String) -> String? {
    let suffix = ["-file", "-path", "-dir"].first { name.hasSuffix($0) } ?? ""
    let typed = Self.letters(String(name.dropLast(suffix.count)))
    let misses = names.compactMap { option -> (name: String, distance: Int)? in
      let letters = Self.letters(option)
      let distance = Array(typed.prefix(64)).difference(from: Array(letters)).count
      let isMiss = distance <= (letters.count < 5 ? 1 : 2) || typed.count >= 4 && letters.hasPrefix(typed)
      return isMiss ? (option, distance) : nil
    }
    return misses.min { $0.distance < $1.distance }?.name
  }

  /// Returns a value without the quotes and the comment that Docker and systemd keep from a file of variables.
  ///
  /// A path that exists as written stays. Counter-example: version 0.4 stored a node's data in a directory whose name ends
  /// with the comment, and after an upgrade the node starts empty.
  private static func content(of value: String) -> String {
    let whole = ArgumentParsing.unquoted(TextFile.trimmed(value))
    guard whole.contains(where: \.isWhitespace), whole.contains("#"), access(whole, F_OK) != 0 else {
      return whole
    }
    return ArgumentParsing.unquoted(ConfigurationFile.withoutComment(TextFile.trimmed(value)))
  }

  /// Whether a variable is for commands, the service or tests, or describes a service of Kubernetes.
  private static func hasOtherUse(_ variable: String, _ value: String) -> Bool {
    let words = variable.split(separator: "_").dropFirst()
    let others: [Substring] = [
      "ADDRS", "USER", "PASSWORD", "OPTIONS", "SOCKETS", "FEATURE", "TEST", "CHURN", "DOCS", "VERSION",
    ]
    return others.contains(words.first ?? "") || words.contains("SERVICE") || value.hasPrefix("tcp://")
      || (words.contains("PORT") && words.contains("TCP"))
  }

  private func options(in file: ConfigurationFile) throws(UsageError) -> [ValueWithSource] {
    var options: [ValueWithSource] = []
    for entry in file.entries {
      guard let name = names.first(where: { Self.letters($0) == Self.letters(entry.name) }), name != "config"
      else {
        if RedisConfDirectiveAdvice.advice(for: entry.name) != nil,
          let refusal = refusalOfRedisDirectives(in: file)
        {
          throw UsageError("\(entry.place): \(refusal)")
        }
        let advice = similar(to: entry.name).map { "; did you mean \($0)?" } ?? ""
        throw UsageError("\(entry.place): '\(entry.name)' is not a configuration file option\(advice)")
      }
      if let first = options.first(where: { $0.name == name }) {
        throw UsageError("\(entry.place): \(name) is already set at \(first.origin)")
      }
      guard let value = entry.value ?? (flags.contains(name) ? "true" : nil) else {
        throw UsageError("\(entry.place): \(name) has no value")
      }
      options.append(ValueWithSource(name: name, value: TextFile.trimmed(value), origin: entry.place))
    }
    return options
  }

  /// In a `redis.conf`, `timeout` has Redis's meaning, although an option has that name too.
  private func refusalOfRedisDirectives(in file: ConfigurationFile) -> String? {
    let options = names.filter { $0 != "timeout" }.map(Self.letters)
    return RedisConfDirectiveAdvice.refusal(
      ofAll: file.entries.map(\.name).filter { !options.contains(Self.letters($0)) })
  }

  /// Returns what `--log-level`, `logLevel` and `RAFTNODE_LOG_LEVEL` have in common.
  private static func letters(_ name: String) -> String {
    name.dropFirst(name.hasPrefix(prefix) ? prefix.count : 0).lowercased().filter { $0 != "-" && $0 != "_" }
  }

  /// Returns the option whose name differs least, if it is close.
  private func similar(to name: String) -> String? {
    names.filter { $0 != "config" }.nearest(to: name, by: Self.letters)
  }
}

extension MergedNodeOptions {
  /// Returns a table of all options, with their values and origins.
  ///
  /// - Parameter values: The values as the node understands them, by the name of the option. The others are
  ///   shown as given, or as the help of the program describes their defaults.
  package func table(of program: any DocumentedRootCommand.Type, values: [String: String]) -> String {
    let help = ManualPage(of: program).root.shownArguments
    let rows = names.filter { $0 != "database" }.map { name in
      let option = given.first { $0.name == name || (name == "store" && $0.name == "database") }
      let abstract = help.first { $0.spellings.contains("--\(name)") }?.abstract ?? ""
      let described = abstract.ranges(of: "default: ").last.map {
        String(abstract[$0.upperBound...].dropLast())
      }
      let value = values[name] ?? option?.value ?? (flags.contains(name) ? "false" : described ?? "none")
      return [name, value, option?.origin ?? "default"]
    }
    return TextTable(["OPTION", "VALUE", "ORIGIN"], rows).text
  }
}
