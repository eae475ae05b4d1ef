import RaftCore
import RaftStateMachine

extension WorkMeter {
  /// A budget for checking the permissions for one request outside the log, about four milliseconds. Each request
  /// of a pipeline gets its own.
  package static var forPermissions: WorkMeter {
    var meter = WorkMeter()
    try? meter.charge(unitsMax - unitsMax / 16)
    return meter
  }
}

/// The compiled rules of a user.
///
/// The result of a check depends only on the rules and the command, so all replicas agree.
package final class UserPermissions: Sendable {
  /// The permissions of a connection that has to log in first. They allow no command.
  package static let beforeLogin = UserPermissions(User(name: []), former: nil, needsLogin: true)

  /// The things that a command can reach besides the keys at its positions, in its own database.
  enum ImplicitAccess {
    case nothing
    /// The old value, with an option of SET.
    case oldValue
    /// Nothing, and BITFIELD may even only read its key.
    case fields
    /// Channels, other databases, or further keys.
    case more

    init(of command: String) {
      switch command {
      case "set": self = .oldValue
      case "bitfield": self = .fields
      case "select", "flushall", "namespaces", "monitor", "copy", "move", "watch", "sort", "sort_ro",
        "publish",
        "spublish", "subscribe", "ssubscribe", "psubscribe":
        self = .more
      default: self = .nothing
      }
    }
  }

  package let needsLogin: Bool
  /// Whether everything is allowed.
  package let isUnrestricted: Bool
  /// Whether a command that is allowed may still be denied because of its arguments or its database.
  private let limitsArguments: Bool
  /// Whether that may be because of keys or databases.
  private let limitsData: Bool
  private let commands: AllowedCommandSet
  /// The commands that a user with a single namespace has within it, including those with which an owner manages it.
  private let teamCommands: AllowedCommandSet?
  private let keys: [(access: User.KeyAccess, text: Bytes, pattern: GlobPattern)]
  private let allowsAllKeys: Bool
  private let channels: [(text: Bytes, pattern: GlobPattern)]
  private let allowsAllChannels: Bool
  /// The allowed databases by name; nil for all.
  private let databases: [Bytes]?
  /// The databases that are excluded, whatever ``databases`` says.
  private let closedDatabases: Set<Bytes>
  /// Whether these are the permissions of a client without a login, in a cluster that has an admin.
  package let isGuest: Bool
  /// The same as ``User/soleNamespace`` and ``User/ownedNamespace``.
  package let soleNamespace: Bytes?
  package let ownedNamespace: Bytes?
  /// Whether these permissions give the verdicts of version 0.5.
  private let isFormer: Bool
  /// The same rules with the verdicts of version 0.5, for a log below level 8; nil if these are such permissions.
  package let former: UserPermissions?

  convenience init(_ user: User) { self.init(user, former: UserPermissions(user, former: nil)) }

  /// Narrows the permissions of `default`, so that it neither manages the cluster nor reaches the namespaces of owners.
  convenience init(asGuest user: User, _ stored: UserPermissions, closed: [Bytes]) {
    var user = user
    // Libraries read settings when they connect.
    user.commands += ["-@admin"] + (stored.allows("config|get") ? ["+config|get"] : [])
    // Owners call the shared functions, which then run in their namespaces.
    if !closed.isEmpty { user.commands += ["-function|load", "-function|delete", "-function|flush"] }
    self.init(user, former: UserPermissions(user, former: nil, closed: closed), closed: closed)
  }

  private init(_ user: User, former: UserPermissions?, needsLogin: Bool = false, closed: [Bytes]? = nil) {
    (self.needsLogin, self.former, isFormer) = (needsLogin, former, former == nil)
    (closedDatabases, isGuest) = (Set(closed ?? []), closed != nil)
    var allowed = former?.commands ?? AllowedCommandSet(rules: user.commands)
    var team = user.soleNamespace == nil ? nil : former?.teamCommands ?? allowed
    if former == nil { team?.confineToOwner(keepsManagement: true) }
    teamCommands = team
    if former == nil, user.flags.contains(.owner) { allowed.confineToOwner() }
    (commands, soleNamespace, ownedNamespace) = (allowed, user.soleNamespace, user.ownedNamespace)
    keys = former?.keys ?? user.keys.map { ($0.access, $0.pattern, GlobPattern($0.pattern)) }
    allowsAllKeys = user.keys == User.untouchedDefault.keys
    channels = former?.channels ?? user.channels.map { ($0, GlobPattern($0)) }
    allowsAllChannels = user.channels == User.untouchedDefault.channels
    databases = user.flags.contains(.allDatabases) ? nil : user.databases
    limitsData = !allowsAllKeys || databases != nil || closed?.isEmpty == false
    limitsArguments = limitsData || !allowsAllChannels
    isUnrestricted = user.commands == ["+@all"] && !limitsArguments
  }

  /// Whether the user may change users, which opens the way to every other right.
  package var isAdministrator: Bool { allows("acl|setuser") }

  /// Whether the user may use only some namespaces.
  package var isConfined: Bool { databases != nil }

  /// Returns the reason why a node must not propose a command that the rules allow; nil if it may.
  package func denial(ofFunctions part: CommandInfo) -> PermissionDenial? {
    guard isConfined, ["function|load", "function|delete", "function|flush"].contains(part.name) else {
      return nil
    }
    return soleNamespace == nil ? .sharedFunctions : nil
  }

  /// Whether the user may run a command, or one subcommand.
  func allows(_ info: CommandInfo) -> Bool { commands.contains(info) }

  package func allows(_ name: String) -> Bool {
    var text = name
    let info = text.withUTF8 { CommandTable.find(borrowed: BorrowedBytes(UnsafeRawBufferPointer($0))) }
    if let info, info.subcommands.isEmpty { return allows(info) }
    return CommandTable.commands(named: name)?.allSatisfy(commands.contains) ?? false
  }

  /// Whether the user is an owner whose rules have a command for the users or settings of its namespace. ``allows(_:)`` is false
  /// for those, so no check for the whole cluster can take an owner for an admin.
  package func managesNamespace(with part: CommandInfo) -> Bool {
    ownedNamespace != nil && part.touchedState == .management && teamCommands?.contains(part) == true
  }

  package func managesNamespace(with name: String) -> Bool {
    CommandTable.commands(named: name)?.allSatisfy { managesNamespace(with: $0) } ?? false
  }

  /// Whether another user of the same single namespace may use no command, key or channel in it that this one may not.
  func covers(_ other: UserPermissions, at level: UInt8) -> Bool {
    guard let teamCommands, other.soleNamespace == soleNamespace, !other.isAdministrator,
      other.teamCommands?.isSubset(of: teamCommands, at: level) == true
    else { return false }
    // For a user who is no owner, an admin's commands reach beyond the namespace.
    func isWide(_ part: CommandInfo) -> Bool {
      part.level <= level && part.categories.contains("admin") && other.commands.contains(part)
    }
    guard other.ownedNamespace != nil || !CommandTable.parts.contains(where: isWide) else { return false }
    func includes(_ own: (text: Bytes, pattern: GlobPattern), _ text: Bytes, _ pattern: GlobPattern) -> Bool {
      own.text == text
        || own.text == own.pattern.prefix + [UInt8(ascii: "*")]
          && pattern.prefix.starts(with: own.pattern.prefix)
    }
    return other.keys.allSatisfy { rule in
      keys.contains {
        $0.access.isSuperset(of: rule.access) && includes(($0.text, $0.pattern), rule.text, rule.pattern)
      }
    } && other.channels.allSatisfy { rule in channels.contains { includes($0, rule.text, rule.pattern) } }
  }

  /// Whether the user may use a namespace, or all of them if it's nil.
  package func allows(namespace: Bytes?) -> Bool { (try? checkDatabase(namespace)) != nil }

  func checkDatabase(_ name: Bytes?) throws(PermissionDenial) {
    if !closedDatabases.isEmpty, name.map(closedDatabases.contains) ?? true { throw .database }
    guard let databases else { return }
    guard let name, databases.contains(name) else { throw .database }
  }

  /// The cost of comparing a key with a pattern, regardless of their lengths.
  private static let patternUnits = 64

  func checkKey(
    _ key: Bytes, _ access: User.KeyAccess, _ meter: inout WorkMeter
  ) throws(PermissionDenial) {
    if !allowsAllKeys, let denial = key.lend({ denial(ofKey: $0, access, &meter) }) { throw denial }
  }

  private func denial(ofKey key: BorrowedBytes, _ access: User.KeyAccess, _ meter: inout WorkMeter)
    -> PermissionDenial?
  {
    for rule in keys.indices where keys[rule].access.isSuperset(of: access) {
      do throws(CommandError) {
        try meter.charge(Self.patternUnits)
        if try keys[rule].pattern.matches(borrowed: key, charging: &meter) { return nil }
      } catch {
        return .tooMuchWork
      }
    }
    return .key(key.array)
  }

  /// Whether a pattern for reading may match a key with a prefix, judging by the pattern's start.
  func mayReadKeys(withPrefix prefix: Bytes) -> Bool {
    allowsAllKeys
      || keys.contains { $0.access.contains(.read) && zip($0.pattern.prefix, prefix).allSatisfy { $0 == $1 } }
  }

  /// Checks that a single pattern covers all keys from `lower` up to `upper`. Only a prefix followed by a
  /// star can do that.
  func checkRange(from lower: Bytes, to upper: Bytes?) throws(PermissionDenial) {
    guard !allowsAllKeys else { return }
    let isCovered = keys.contains { rule in
      let prefix = rule.pattern.prefix
      guard rule.access.contains(.read), rule.text == prefix + [UInt8(ascii: "*")] else { return false }
      guard lower.starts(with: prefix), let end = prefix.afterAllWithPrefix else { return prefix.isEmpty }
      return upper.map { !end.lexicographicallyPrecedes($0) } ?? false
    }
    guard isCovered else { throw .key(lower) }
  }

  /// Checks a command of the table.
  ///
  /// - Parameters:
  ///   - request: The command's name and arguments.
  ///   - info: The command.
  ///   - namespace: The database in which it runs.
  ///   - meter: The budget for comparing keys.
  package func check(
    _ request: Words, _ info: CommandInfo, in namespace: Bytes, _ meter: inout WorkMeter
  ) throws(PermissionDenial) {
    let part = info.subcommands.isEmpty ? info : subcommand(of: info, in: request)
    if !commands.contains(part) { try checkFirstArgument(request, part) }
    guard limitsArguments else { return }
    guard info.reach != .more else { return try checkWideRequest(request, info, in: namespace, &meter) }
    if !info.isConnection { try checkDatabase(namespace) }
    if !allowsAllKeys { try checkKeys(request, part, &meter) }
  }

  /// Older replicas check the permission for the command itself if they don't know the subcommand.
  private func subcommand(of info: CommandInfo, in request: Words) -> CommandInfo {
    let part = info.part(for: request)
    return isFormer && part.level >= FeatureLevel.ofKeyEffects ? info : part
  }

  /// Checks a command that the rules don't allow as a whole.
  @inline(never)
  private func checkFirstArgument(_ request: Words, _ part: CommandInfo) throws(PermissionDenial) {
    try checkLogin()
    guard commands.allowsFirstArgument(of: request, part) else { throw .command(part.name) }
  }

  /// Whether a command is allowed whatever its words are, so that ``check(_:_:in:_:)`` would pass without a charge.
  @inline(__always)
  package func allowsAnyRequest(for info: CommandInfo) -> Bool {
    // Most users have no permission for channels, which doesn't matter to other commands.
    !(info.reach == .more ? limitsArguments : limitsData) && info.subcommands.isEmpty
      && commands.contains(info)
  }

  /// Returns the reason why a request isn't allowed, or nil if it is. This is for checks outside the log.
  package func denial(of request: Words, _ info: CommandInfo, in namespace: Bytes) -> PermissionDenial? {
    if !info.subcommands.isEmpty, managesNamespace(with: info.part(for: request)) { return nil }
    do throws(PermissionDenial) {
      var meter = WorkMeter.forPermissions
      try check(request, info, in: namespace, &meter)
      return nil
    } catch {
      return error
    }
  }

  func checkLogin() throws(PermissionDenial) { if needsLogin { throw .loginRequired } }

  /// Checks the arguments of a command that reaches ``ImplicitAccess/more``.
  @inline(never)
  private func checkWideRequest(
    _ request: Words, _ info: CommandInfo, in namespace: Bytes, _ meter: inout WorkMeter
  ) throws(PermissionDenial) {
    if ownedNamespace != nil {
      // ``DatabaseMap`` gives an owner no other database to name.
      if !info.isConnection || info.name == "watch" { try checkDatabase(namespace) }
    } else if databases != nil || !closedDatabases.isEmpty {
      // Outside the log, the command itself rejects a number that the cluster lacks.
      let count =
        meter.settings?[.databases] ?? (isFormer ? NumberedDatabases.count : NumberedDatabases.countMax)
      for name in Self.databases(of: request, info, in: namespace, among: count) { try checkDatabase(name) }
    }
    if !allowsAllChannels { try checkChannels(request, info, &meter) }
    guard !allowsAllKeys else { return }
    // A monitor sees the keys and values of all clients.
    if info.name == "monitor" { try checkRange(from: [], to: nil) }
    try checkKeys(request, info.part(for: request), &meter)
    if info.name == "sort" || info.name == "sort_ro" { try checkSortOptions(request, &meter) }
  }

  private func checkKeys(_ request: Words, _ part: CommandInfo, _ meter: inout WorkMeter)
    throws(PermissionDenial)
  {
    let needed = isFormer ? part.formerAccess : part.access
    var access = needed.first
    if part.reach == .oldValue {
      if request.asksForOldValue { access = .all }
    } else if part.reach == .fields, !isFormer, request.onlyGetsFields {
      access = .read
    }
    for position in part.keyIndices(of: request) {
      if let denial = request.withWord(position, { denial(ofKey: BorrowedBytes($0), access, &meter) }) {
        throw denial
      }
      if position == part.keys.first { access = needed.others }
    }
  }

  private func checkChannels(_ request: Words, _ info: CommandInfo, _ meter: inout WorkMeter)
    throws(PermissionDenial)
  {
    let isPattern = info.name == "psubscribe"
    if info.name == "monitor" { return try checkChannel([UInt8(ascii: "*")], isPattern: true, &meter) }
    let isPublishing = info.name == "publish" || info.name == "spublish"
    guard isPattern || isPublishing || info.name == "subscribe" || info.name == "ssubscribe" else { return }
    for index in request.indices.dropFirst() where index == 1 || !isPublishing {
      try checkChannel(request[index], isPattern: isPattern, &meter)
    }
  }

  /// Checks a channel. A pattern must be the same as one in the rules, as in Redis.
  package func checkChannel(_ name: Bytes, isPattern: Bool, _ meter: inout WorkMeter) throws(PermissionDenial)
  {
    guard !allowsAllChannels else { return }
    for rule in channels {
      do throws(CommandError) {
        try meter.charge(Self.patternUnits + name.count)
        if isPattern, rule.text == name { return }
        if !isPattern, try rule.pattern.matches(name, charging: &meter) { return }
      } catch {
        throw .tooMuchWork
      }
    }
    throw .channel(name)
  }

  /// Whether the user may learn that a key has changed, or that a database was emptied.
  package func maySee(_ event: KeyEvent) -> Bool {
    var meter = WorkMeter.forPermissions
    do throws(PermissionDenial) {
      if let namespace = event.namespace { try checkDatabase(namespace) }
      if event.content != .cleared { try checkKey(event.key, [], &meter) }
      return true
    } catch {
      return false
    }
  }

  /// Checks the keys in the options of SORT. A pattern can lead to any key, so all of them must be readable.
  private func checkSortOptions(_ request: Words, _ meter: inout WorkMeter) throws(PermissionDenial) {
    let star = UInt8(ascii: "*")
    let readsAll = keys.contains { $0.access.contains(.read) && $0.text == [star] }
    var index = 2
    while index + 1 < request.count {
      switch request.option(index) {
      case "STORE":
        try checkKey(request[index + 1], .write, &meter)
        index += 2
      case "BY", "GET":
        guard readsAll || !request.slice(index + 1).contains(star) else { throw .key(request[index + 1]) }
        index += 2
      default: index += 1
      }
    }
  }

  /// Returns the databases that a command uses, or nil for all of them. The target of a copy is the last.
  static func databases(
    of request: Words, _ info: CommandInfo, in namespace: Bytes, among count: Int
  ) -> [Bytes?] {
    switch info.name {
    case "select":
      return [request.count > 1 ? NumberedDatabases.namespace(named: request[1], among: count) : nil]
    case "flushall", "namespaces", "monitor": return [nil]
    case "copy":
      let target = request.indices.dropFirst(3).last { request.has("DB", at: $0) }
      guard let target, target + 1 < request.count else { return [namespace] }
      return [namespace, NumberedDatabases.namespace(named: request[target + 1], among: count)]
    case "move":
      return [
        namespace, request.count > 2 ? NumberedDatabases.namespace(named: request[2], among: count) : nil,
      ]
    case "watch": return [namespace]
    default: return info.isConnection ? [] : [namespace]
    }
  }
}
