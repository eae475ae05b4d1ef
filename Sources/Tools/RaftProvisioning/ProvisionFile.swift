import ArgumentParser
import RaftBackup
import RaftCore
import RaftKVClient
import RaftKVMachine
import RaftKVSupport
import RaftOperator
import RaftProcess
import RaftServer
import RaftSystem

/// The file of `--provision`, which declares users, settings and the backup schedule in the words of the subcommands.
package struct ProvisionFile: Sendable {
  package enum Backups: Sendable {
    case off
    /// An omitted value is nil, and stays as it is.
    case scheduled(place: String, seconds: UInt64?, keep: UInt32?, logSeconds: UInt32?)
  }

  private struct UserLine: ParsableArguments {
    @OptionGroup var account: UserRoleArguments
    @Option(transform: ArgumentParsing.path) var passwordFile: String
    @Option(transform: ArgumentParsing.path) var secondPasswordFile: String?
  }

  private struct ConfigLine: ParsableArguments {
    @OptionGroup var scope: NamespaceOption
    @Argument var words: [String] = []
  }

  let path: String
  package private(set) var users: [DeclaredUser] = []
  private(set) var settings: [SettingChange] = []
  private(set) var namespaceSettings: [NamespaceSettingChange] = []
  package private(set) var backups: Backups?
  /// Whether anonymous clients lack any permission.
  package private(set) var restrictsDefault = false
  /// The parts of the file that may not do what their author meant, each with its line.
  package private(set) var warnings: [String] = []
  /// The users and settings whose lines name their namespace as ``NamespaceZero``.
  private(set) var itemsOfNamespaceZero: Set<ProvisionItemKey> = []
  private var removesDefault = false
  private var limitedNamespaces: Set<Bytes> = []
  /// This file and those of the passwords, as they were read.
  private var sources: [(path: String, text: String)] = []

  private init(path: String) { self.path = path }

  /// Reads a file, and the passwords that it names.
  package static func read(_ path: String) throws(UsageError) -> Self {
    var file = Self(path: path)
    let lines = TextFile.lines(of: try file.load(path))
    // Rules come last, so that they may stand before their user.
    for takesRules in [false, true] {
      for (index, text) in lines.enumerated() {
        let (origin, warningCount) = ("\(path), line \(index + 1)", file.warnings.count)
        do {
          let line = try ProvisionLine(text)
          guard !line.words.isEmpty, line.hasRules == takesRules else { continue }
          try file.declare(line.words)
          file.warnings += line.warnings
        } catch {
          throw UsageError("\(origin): \((error as? CommandError)?.text ?? UserLine.message(for: error))")
        }
        file.warnings[warningCount...] = file.warnings[warningCount...].map { "\(origin): \($0)" }[...]
      }
    }
    file.restrictsDefault = file.users.contains(where: \.restrictsDefault)
    guard !file.restrictsDefault || file.users.contains(where: \.isAdministrator) else {
      throw UsageError(
        "\(path) restricts the user default, so it needs an admin: user add NAME --role admin --password-file FILE"
      )
    }
    return file
  }

  /// Whether any of the files has changed since it was read.
  var isOutdated: Bool { sources.contains { (try? WholeFileReader.text(at: $0.path)) != $0.text } }

  private mutating func load(_ path: String) throws(UsageError) -> String {
    let text = try WholeFileReader.text(at: path)
    sources.append((path, text))
    return text
  }

  private mutating func declare(_ words: [String]) throws {
    let arguments = Array(words.dropFirst(2))
    switch (words.prefix(2).joined(separator: " ").lowercased(), arguments.count) {
    case ("user add", _): try add(try UserLine.parse(arguments))
    case ("user remove", 1):
      try add(DeclaredUser(removing: arguments[0]))
      if arguments[0] == "default" { removesDefault = true }
    case ("acl setuser", 1...): try add(rules: Array(arguments.dropFirst()), to: arguments[0])
    // A negative value would look like an option.
    case ("config set", 2): try add(setting: try ConfigLine.parse(["--"] + arguments))
    case ("config set", 3...4): try add(setting: try ConfigLine.parse(arguments))
    case ("config reset", 0...3): try add(reset: try ConfigLine.parse(arguments))
    case ("backup schedule", _): try add(try BackupScheduleArguments.parse(arguments))
    default:
      if let refusal = RedisConfDirectiveAdvice.refusal(of: words[0]),
        words[0] != "user" || ["on", "off"].contains(arguments.first)
      {
        throw UsageError(refusal)
      }
      throw UsageError(
        "expected user add NAME OPTIONS, user remove NAME, acl setuser NAME RULES, config set NAME VALUE, "
          + "config set NAME VALUE --namespace NAME, config reset --namespace NAME, or backup schedule DESTINATION OPTIONS"
      )
    }
  }

  private mutating func add(setting line: ConfigLine) throws {
    guard line.words.count == 2 else {
      throw UsageError("expected config set NAME VALUE, and optionally --namespace NAME")
    }
    let change = try line.scope.change(of: line.words[0], to: line.words[1])
    if change.setting == .dataLimit, (1..<1 << 20).contains(change.number),
      line.words[1].allSatisfy(\.isNumber)
    {
      warnings.append("maxmemory is only \(change.number) bytes; if you meant more, add a unit, as in 256mb")
    }
    if let name = line.scope.name {
      return try add(
        NamespaceSettingChange(change.setting, of: Bytes(name.utf8), to: change.number), in: line.scope)
    }
    guard !settings.contains(where: { $0.setting == change.setting }) else {
      throw UsageError("\(change.setting.name) is declared twice")
    }
    settings.append(change)
  }

  private mutating func add(reset line: ConfigLine) throws {
    guard line.words.count < 2 else {
      throw UsageError("expected config reset --namespace NAME, and optionally one setting")
    }
    let (settings, name) = (
      try line.scope.settingsToReset(line.words.first), Bytes((line.scope.name ?? "").utf8)
    )
    for setting in settings { try add(NamespaceSettingChange(setting, of: name, to: nil), in: line.scope) }
  }

  private mutating func add(_ change: NamespaceSettingChange, in scope: NamespaceOption) throws(UsageError) {
    if scope.namespace == NamespaceZero.name {
      itemsOfNamespaceZero.insert(.setting(change.setting, of: change.namespace))
    }
    let earlier = namespaceSettings.firstIndex {
      $0.setting == change.setting && $0.namespace == change.namespace
    }
    // A value after a reset means "this setting, and no other".
    if let earlier, namespaceSettings.remove(at: earlier).number != nil {
      throw UsageError("\(change.setting.name) of this namespace is declared twice")
    }
    if change.number != nil { limitedNamespaces.insert(change.namespace) }
    guard limitedNamespaces.count <= NamespaceSettings.countMax,
      namespaceSettings.count < NamespaceSettingChange.countMax
    else { throw UsageError("at most \(NamespaceSettings.countMax) namespaces can have their own settings") }
    namespaceSettings.append(change)
  }

  private mutating func add(_ line: UserLine) throws {
    var passwords: [String] = []
    for path in [line.passwordFile, line.secondPasswordFile].compactMap(\.self) {
      let text = try load(path)
      let password = PasswordInput.firstLine(of: text)
      guard !password.isEmpty else { throw UsageError("the first line of \(path) has no password") }
      if TextFile.lines(of: text).dropFirst().contains(where: { !TextFile.trimmed($0).isEmpty }) {
        warnings.append(
          "only the first line of \(path) is a password; for another, use --second-password-file")
      }
      if let warning = PasswordInput.warning(of: password, called: "the password in \(path)") {
        warnings.append(warning)
      }
      passwords.append(password)
    }
    var user = try DeclaredUser(line.account.name, passwords: passwords)
    try user.add(role: line.account.rules, rulesIfConfined: line.account.rulesIfConfined)
    if line.account.namespace == NamespaceZero.name { itemsOfNamespaceZero.insert(.user(user.name)) }
    try add(user)
  }

  private mutating func add(_ user: DeclaredUser) throws(UsageError) {
    guard !users.contains(where: { $0.name == user.name }) else {
      throw UsageError("the user is declared twice")
    }
    users.append(user)
  }

  private mutating func add(rules: [String], to name: String) throws {
    let index = users.firstIndex { $0.name == Bytes(name.utf8) } ?? users.count
    if index == users.count {
      guard name == "default" else { throw UsageError("the user also needs a line with user add") }
      users.append(try DeclaredUser(name, passwords: []))
    }
    try users[index].add(rules)
    if users[index].hasPasswordFile,
      let rule = rules.first(where: { ["nopass", "resetpass"].contains($0.lowercased()) })
    {
      warnings.append("\(rule) doesn't remove the password of --password-file")
    }
    if name == "default", removesDefault, users[index].isOn,
      rules.contains(where: { $0.lowercased() == "on" })
    {
      warnings.append(
        "'on' undoes 'user remove default', and the other rules add to full permissions; remove one of the lines"
      )
    }
  }

  private mutating func add(_ line: BackupScheduleArguments) throws {
    guard backups == nil else { throw UsageError("the backup schedule is declared twice") }
    if ArgumentParsing.word(line.place) == "off" {
      backups = .off
    } else {
      backups = .scheduled(
        place: try BackupLocation(line.place).description,
        seconds: line.every.flatMap(BackupScheduleArguments.seconds),
        keep: line.keep.map { UInt32($0) },
        logSeconds: try line.lagSeconds().map { UInt32($0) })
    }
  }
}

extension ProvisionFile.Backups {
  /// Returns the changes that a cluster's backups need.
  func changes(in state: BackupState) -> [BackupChange] {
    let last = state.schedule ?? state.formerSchedule
    guard case .scheduled(let place, let seconds, let keep, let logSeconds) = self else {
      return last == nil ? [] : [.schedule(nil), .dismissal]
    }
    var wanted = last ?? BackupState.Schedule(place: place, seconds: 3_600, keep: 48)
    wanted.place = place
    wanted.seconds = seconds ?? wanted.seconds
    wanted.keep = keep ?? wanted.keep
    wanted.logSeconds = logSeconds ?? wanted.logSeconds
    return wanted == state.schedule && !state.isPaused ? [] : [.schedule(wanted)]
  }
}
