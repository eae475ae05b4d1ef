import RaftCore
import RaftStateMachine
import RaftText

// Changes of settings take no budget, so that no limit can keep an operator from raising it.

extension KeyValueMachine {
  /// The settings of the cluster, as stored.
  package internal(set) var settings: ClusterSettings {
    get { keyspace.namespaces.cluster }
    set { keyspace.namespaces.inherit(newValue) }
  }

  /// Changes settings of the cluster from the next entry on.
  ///
  /// - Parameter namespace: The one that the client has selected, if the change is a `CONFIG SET`.
  mutating func change(settings changes: [SettingChange], selecting namespace: Bytes? = nil) -> Reply {
    if let namespace, let own = keyspace.namespaces[namespace]?.settings,
      let name = changes.first(where: { own[$0.setting] != nil })?.setting.name
    {
      let number = NumberedDatabases.number(of: namespace, among: NumberedDatabases.countMax)
      return .error(
        "ERR CONFIG SET failed (possibly related to argument '\(name)') - it would change the whole cluster, but the selected "
          + "namespace has its own value; use: raftnode config set \(name) VALUE --namespace \(number?.description ?? "NAME")"
      )
    }
    var settings = settings
    for change in changes {
      note(change.setting, from: settings[change.setting], to: change.number)
      keyspace.backend.put(number: UInt64(change.number), for: StoredSettings.key(of: change.setting))
      settings[change.setting] = change.number
      if change.setting == .databases { includeDatabases(below: change.number) }
    }
    self.settings = settings
    keyspace.commit()
    return .ok
  }

  private static var confined: Reply {
    .error("NOPERM only a user with all namespaces may change their limits")
  }

  /// Returns the error for a confined user who would change limits that namespaces inherit. Until any has its own, such a user
  /// keeps that right.
  func refusal(of changes: [SettingChange], with userPermissions: UserPermissions?) -> Reply? {
    guard keyspace.namespaces.hasSettings, userPermissions?.allows(namespace: nil) == false else {
      return nil
    }
    return changes.contains { NamespaceSettings.inherited.contains($0.setting) } ? Self.confined : nil
  }

  /// Changes settings of namespaces. A user who is confined to some of them must not lift their limits.
  ///
  /// - Parameter capacity: The proposing node's own limit on the data; nil if the sum of the limits isn't checked.
  mutating func change(
    namespaces changes: [NamespaceSettingChange], within capacity: Int? = nil,
    with userPermissions: UserPermissions?
  )
    -> Reply
  {
    if let userPermissions, let refusal = refusal(ofNamespaces: changes, with: userPermissions) {
      return refusal
    }
    // The child of the split would lack the change.
    for change in changes where keyspace.claims[change.namespace]?.state == .frozen {
      if let error = keyspace.claims.refusal(of: change.namespace) { return .error(error.text) }
    }
    let former = keyspace.namespaces.summary.directory
    let bytesMax = capacity.flatMap { settings.dataBytesMax(own: $0) }
    do throws(CommandError) {
      try keyspace.configure(changes, within: bytesMax)
    } catch {
      return .error(error.text)
    }
    for change in changes {
      note(
        change.setting, of: change.namespace, from: former[change.namespace][change.setting],
        to: change.number)
    }
    // A namespace may have returned to the cluster's policy, with keys that a search hasn't seen.
    keyspace.latestVolatileRevision = keyspace.revision
    return .ok
  }

  private func refusal(ofNamespaces changes: [NamespaceSettingChange], with permissions: UserPermissions)
    -> Reply?
  {
    if permissions.ownedNamespace != nil, keyspace.rules.selfServiceLevel != nil {
      return OwnerAuthority.refusal(of: changes, with: permissions, in: keyspace.namespaces).map {
        .error($0.text)
      }
    }
    do throws(PermissionDenial) {
      try permissions.checkLogin()
      try permissions.check(.configSet)
      try permissions.checkDatabase(nil)
      return nil
    } catch {
      return error == .database ? Self.confined : .error(error.text)
    }
  }

  private mutating func note(
    _ setting: ClusterSetting, of namespace: Bytes? = nil, from old: Int?, to new: Int?
  ) {
    // Counter-example to running an eviction that is on its way: an operator sets noeviction, gets OK, and loses keys.
    if keyspace.rules.settingsCancelEvictions, setting == .dataLimit || setting == .evictionPolicy {
      keyspace.backend.put(number: keyspace.revision, for: StoredSettings.evictionKey)
    }
    // Some libraries repeat their settings with every connection.
    guard old != new else { return }
    let texts = [old, new].map { $0.map { "\"\(setting.text(of: $0))\"" } ?? "the cluster's value" }
    let owner = namespace.map { " of namespace \($0.quotedName)" } ?? ""
    keyspace.notableActions.add(.settings, "changed \(setting.name)\(owner) from \(texts[0]) to \(texts[1])")
  }

  /// Gives a record to the databases that JSON clients have filled while they were only names.
  private mutating func includeDatabases(below count: Int) {
    for number in NumberedDatabases.count..<max(count, NumberedDatabases.count) {
      guard let name = NumberedDatabases.namespace(of: number, among: count) else { continue }
      keyspace.namespaces.considerRecord(for: name, keys: keyspace.count(namespace: name))
    }
  }
}
