import RaftCore
import RaftStateMachine
import RaftText

/// Decides which users and settings the owner of a namespace may change. The log asks it when it applies the change.
///
/// Nobody may gain anything from such a change that the owner lacks itself, and no other namespace may notice it.
package struct OwnerAuthority {
  /// The settings that an owner may choose.
  package static let settings: [ClusterSetting] = [.evictionPolicy, .notices, .keepVersions]
  /// The size of a namespace's users, and that of all users, beyond which an owner can't add any. Otherwise, one team could fill
  /// the table for all others. A new value for either needs a new feature level.
  private static let teamBytesMax = 8 << 10
  private static let tableBytesMax = UserTable.bytesMax / 4 * 3

  package let namespace: Bytes
  private let owner: UserTable.Entry
  private let users: UserTable
  private let level: UInt8

  /// Returns nil unless the login is an owner's.
  package init?(of login: Login, among users: UserTable, at level: UInt8 = FeatureLevel.highest) {
    guard let owner = users.entry(for: login), let namespace = owner.user.ownedNamespace else { return nil }
    (self.owner, self.namespace, self.users, self.level) = (owner, namespace, users, level)
  }

  // MARK: - Users

  /// Whether the owner sees a user, and may change or remove it. It could otherwise take over a login that may do more.
  package func manages(_ name: Bytes) -> Bool {
    guard name != owner.user.name else { return true }
    guard name != User.defaultName, let other = users[name] else { return false }
    return owner.userPermissions.covers(other.userPermissions, at: level)
  }

  /// Returns the error for a name that the owner can't use. It is the same whether or not another team has such a user.
  ///
  /// New names begin with the namespace. Otherwise, a team could learn the names of other teams' users, or take those that their
  /// certificates are about to use.
  package func refusal(ofName name: Bytes) -> CommandError? {
    guard !manages(name) else { return nil }
    let start = namespace + [UInt8(ascii: ".")]
    guard name.starts(with: start), name.count > start.count,
      !name[start.count...].contains(UInt8(ascii: "."))
    else {
      return CommandError(
        "NOPERM the name of a user that an owner adds is its namespace, a dot, and a word without dots, such as "
          + (start + "worker".utf8).quotedName)
    }
    return users[name] == nil
      ? nil : CommandError("NOPERM the user \(name.quotedName) may do more than this owner; ask an admin")
  }

  func refusal(of changes: [UserChange]) -> CommandError? {
    guard !owner.user.hasNoPassword else {
      return CommandError("NOPERM an owner that needs no password can't change users")
    }
    let all = users.all
    var growth = 0
    for change in changes {
      let command = change.user == nil ? "acl|deluser" : "acl|setuser"
      guard owner.userPermissions.managesNamespace(with: command) else {
        return CommandError(PermissionDenial.command(command).text)
      }
      if let error = refusal(ofName: change.name) { return error }
      growth += (change.user?.encoded().count ?? 0) - (users[change.name]?.user.encoded().count ?? 0)
    }
    if growth > 0 {
      let sizes = all.map { (isOwn: $0.soleNamespace == namespace, bytes: $0.encoded().count) }
      guard sizes.reduce(growth, { $0 + ($1.isOwn ? $1.bytes : 0) }) <= Self.teamBytesMax else {
        return CommandError("ERR the users of this namespace would take more than \(Self.teamBytesMax) bytes")
      }
      guard sizes.reduce(growth, { $0 + $1.bytes }) <= Self.tableBytesMax else {
        return CommandError("ERR the cluster has no room for more users of owners; ask an admin")
      }
    }
    return changes.lazy.compactMap { fault(of: $0) }.first.map { CommandError("NOPERM \($0)") }
  }

  private func fault(of change: UserChange) -> String? {
    guard change.name != owner.user.name else { return fault(ofOwnChangeTo: change.user) }
    guard let user = change.user else { return nil }
    // Any other confined user shares scripts and channels with other teams, and sees the whole node in INFO.
    guard user.ownedNamespace == namespace else {
      return "the users that an owner changes have its namespace alone, and the rule 'owner'"
    }
    guard !user.hasNoPassword, !user.flags.contains(.explicit) else {
      return "an owner can't let a user log in without a password"
    }
    return owner.userPermissions.covers(UserPermissions(user), at: level)
      ? nil : "an owner can't grant commands, keys or channels that it lacks itself"
  }

  /// An owner could never undo the loss of a right, so even narrowing itself is left to an admin.
  private func fault(ofOwnChangeTo user: User?) -> String? {
    guard var user else { return "an owner can't remove itself" }
    guard !user.passwords.isEmpty || owner.user.passwords.isEmpty else {
      return "an owner can't remove its last password"
    }
    user.passwords = owner.user.passwords
    (user.generation, user.firstValidGeneration) = (owner.user.generation, owner.user.firstValidGeneration)
    return user == owner.user ? nil : "of its own user, an owner can change only the passwords"
  }

  // MARK: - Settings

  /// The error for any other setting.
  package static var otherSetting: CommandError {
    CommandError(
      "NOPERM an owner may change only \(settings.map(\.name).joined(separator: ", ")), and only for its namespace"
    )
  }

  /// Returns the error for changes of settings that an owner's permissions don't allow.
  static func refusal(
    of changes: [NamespaceSettingChange], with permissions: UserPermissions, in namespaces: NamespaceTable
  ) -> CommandError? {
    guard permissions.managesNamespace(with: "config|set") else {
      return CommandError(PermissionDenial.command("config|set").text)
    }
    for change in changes {
      guard change.namespace == permissions.ownedNamespace, settings.contains(change.setting) else {
        return otherSetting
      }
      let own = namespaces[change.namespace]?.settings ?? NamespaceSettings()
      // Only a namespace's own limit removes the versions of deleted keys, so they would displace the keys of other teams.
      if change.setting == .keepVersions, change.number ?? 0 > own.keptVersions ?? 0, own.bytesMax == nil,
        namespaces.cluster.policy != .noEviction
      {
        return CommandError(
          "NOPERM without a maxmemory of its own, a namespace can't keep more versions in a cluster that evicts; ask an admin for a limit"
        )
      }
      guard change.setting == .evictionPolicy, own.bytesMax == nil,
        let policy = change.number.flatMap({ EvictionPolicy(rawValue: $0) })
      else { continue }
      // Otherwise, a team could fill a shared cache with keys that stay, and the other teams would lose theirs.
      let least = min(namespaces.cluster.policy.reach, (own.policy ?? namespaces.cluster.policy).reach)
      guard policy.reach >= least else {
        return CommandError(
          "NOPERM without a maxmemory of its own, a namespace can't evict less than the cluster; ask an admin for a limit"
        )
      }
    }
    return nil
  }
}

extension EvictionPolicy {
  /// A rank that grows with the keys that the policy may evict.
  fileprivate var reach: Int { self == .noEviction ? 0 : isVolatile ? 1 : 2 }
}

extension UserTable {
  /// Returns the users that a login sees in lists, in the order of their names.
  package func listed(for login: Login) -> [User] {
    guard let owner = OwnerAuthority(of: login, among: self) else { return all }
    return all.filter { owner.manages($0.name) }
  }
}
