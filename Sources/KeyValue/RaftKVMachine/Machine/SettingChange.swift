import RaftCore
import RaftStateMachine

/// A new value for a setting of the cluster.
package struct SettingChange: Hashable, Sendable {
  package let setting: ClusterSetting
  package let number: Int

  package init(_ setting: ClusterSetting, to number: Int) { (self.setting, self.number) = (setting, number) }

  /// Returns the same change for a namespace.
  package func placed(in namespace: Bytes) -> NamespaceSettingChange {
    NamespaceSettingChange(setting, of: namespace, to: number)
  }

  /// The lowest feature level at which a log may contain it.
  package var level: UInt8 {
    if setting == .outageReplies { return FeatureLevel.ofOutageReplies }
    let isLFU = setting == .evictionPolicy && EvictionPolicy(rawValue: number)?.followsFrequency == true
    if isLFU || setting == .databases { return FeatureLevel.ofNamespaceSettings }
    return setting == .redisMode ? FeatureLevel.ofRedisMode : FeatureLevel.ofReservedCalls
  }
}

extension KeyValueCall {
  /// Returns the call of a `CONFIG SET`. It is rejected if the namespace that its client has selected has its own value. Otherwise,
  /// a tool that restores the policy of its cache would expose all other namespaces to eviction.
  package static func set(_ changes: [SettingChange], selecting namespace: Bytes) -> Self {
    var writer = ByteWriter()
    writer.write(namespace)
    return Self(namespace: [], arguments: [InternalOperationCall.set(changes).word + writer.bytes])
  }

  /// Returns that namespace of an ``InternalOperationCall/set(_:)`` with some changes; nil if it has none. Earlier versions ignore it.
  func selectedNamespace(after changes: [SettingChange]) -> Bytes? {
    var reader = ByteReader(Bytes(arguments.slice(0).dropFirst(6 + 9 * changes.count)))
    return try? reader.readBytes()
  }

  /// Returns the size that follows the changes of an ``InternalOperationCall/configure(_:)`` (8 bytes); nil if there is none. The
  /// sum of all limits must not rise beyond it, or beyond the cluster's `maxmemory`. Earlier versions ignore it.
  func capacity(after changes: [NamespaceSettingChange]) -> Int? {
    var reader = ByteReader(
      Bytes(arguments.slice(0).dropFirst(InternalOperationCall.configure(changes).word.count)))
    return (try? reader.readUInt64()).map { Int(clamping: $0) }
  }
}

extension KeyValueCommand {
  /// Returns the command that changes settings, all of them or none.
  package static func set(_ changes: [SettingChange]) -> Self {
    .run([InternalOperationCall.set(changes).call])
  }

  /// Returns the same for the settings of namespaces.
  package static func configure(_ changes: [NamespaceSettingChange]) -> Self {
    .run([InternalOperationCall.configure(changes).call])
  }

  /// Returns that command in the form that is refused if it raises the sum of all limits beyond a capacity.
  package static func configure(_ changes: [NamespaceSettingChange], within capacity: Int) -> Self {
    var word = InternalOperationCall.configure(changes).word
    word.append(littleEndian: UInt64(clamping: capacity))
    return .run([KeyValueCall(namespace: [], arguments: [word])])
  }

  /// Whether the command changes settings, and nothing else.
  package var changesSettings: Bool {
    guard case .run(let calls, _) = self, calls.count == 1 else { return false }
    return switch InternalOperationCall(calls[0]) {
    case .set?, .configure?: true
    default: false
    }
  }

  /// Returns such a command as an owner means it, for whom its namespace is the cluster, and has other names too.
  package func placingSettings(in namespace: Bytes, _ place: (Bytes) -> Bytes) -> Self {
    guard case .run(let calls, _) = self, calls.count == 1 else { return self }
    switch InternalOperationCall(calls[0]) {
    case .set(let changes)? where changes.allSatisfy({ NamespaceSettings.supported.contains($0.setting) }):
      return .configure(changes.map { $0.placed(in: namespace) })
    case .configure(let changes)?:
      return .configure(
        changes.map { NamespaceSettingChange($0.setting, of: place($0.namespace), to: $0.number) })
    default: return self
    }
  }

  /// Returns the command with another capacity, if it has one.
  package func checked(against capacity: Int?) -> Self {
    guard case .run(let calls, _) = self, let capacity, calls.count == 1,
      case .configure(let changes)? = InternalOperationCall(calls[0]),
      calls[0].capacity(after: changes) != nil
    else { return self }
    return .configure(changes, within: capacity)
  }
}
