import RaftCore
import RaftStateMachine

extension FeatureLevel {
  /// The level from which the log limits `default` once there is an admin, and stores ``User/Flags/explicit``.
  package static var ofLimitedDefault: UInt8 { 12 }
}

extension User {
  /// Whether an admin has chosen what this user, which is `default`, may do without a password.
  ///
  /// Counter-example to counting every stored change: `ACL SETUSER default -flushall` would open the cluster to all addresses.
  /// Rules without the flag, such as those of version 0.9, count if they name all that they allow. Only a cluster with another
  /// admin accepts those.
  func isExplicit(with permissions: UserPermissions) -> Bool {
    flags.contains(.explicit) || commands.first == "-@all" && !permissions.isAdministrator
  }

  /// Notes who has applied rules to this user.
  ///
  /// - Parameter level: The feature level that is committed.
  package mutating func note(rules: [Bytes], by author: Bytes, at level: UInt8) {
    guard name == Self.defaultName, hasNoPassword else {
      flags.remove(.explicit)
      return
    }
    let namesNoPassword = rules.contains { String(decoding: $0, as: UTF8.self).lowercased() == "nopass" }
    if namesNoPassword, author != name, level >= FeatureLevel.ofLimitedDefault { flags.insert(.explicit) }
  }
}
