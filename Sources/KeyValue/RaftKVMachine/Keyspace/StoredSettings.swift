import RaftCore

/// The records in ``StoredTable/settings``. A key is one byte, the raw value of a ``ClusterSetting``, and a value is
/// a number (8 bytes, little-endian). Settings that were never set have no record.
enum StoredSettings {
  /// The key of the record with the revision of the latest eviction.
  static let evictionKey = StoredTable.settings.prefix + [0xFF]
  /// The keys of the numbers of the ``ReplicatedCommandMemoryBudget``.
  static let commandMemoryKey = StoredTable.settings.prefix + [0xFE]
  static let createdKey = StoredTable.settings.prefix + [0xFD]
  static let grownKey = StoredTable.settings.prefix + [0xFB]
  /// The key of the ``VersionRoom``.
  static let versionRoomKey = StoredTable.settings.prefix + [0xFA]
  /// The keys of the record of provision files, of the ``NamespaceClaims``, and of the namespaces that have lost their owners. Only
  /// these aren't numbers.
  static let provisionKey = StoredTable.settings.prefix + [0xF0]
  static let claimsKey = StoredTable.settings.prefix + [0xF1]
  static let ownerlessKey = StoredTable.settings.prefix + [0xF2]

  static func key(of setting: ClusterSetting) -> Bytes { StoredTable.settings.prefix + [setting.rawValue] }

  static func read(from backend: NodeBackend) -> ClusterSettings {
    var settings = ClusterSettings()
    for setting in ClusterSetting.ofCluster {
      if let number = backend.get(key(of: setting)).flatMap({ number(in: $0, of: setting) }) {
        settings[setting] = number
      }
    }
    return settings
  }

  /// Whether a pair of a snapshot is a known setting within its range.
  static func isReadable(_ key: Bytes, _ value: Bytes) -> Bool {
    if key == provisionKey { return true }
    if key == claimsKey { return (try? NamespaceClaims(decoding: value)) != nil }
    if [evictionKey, commandMemoryKey, createdKey, grownKey, versionRoomKey].contains(key)
      || OutageProtectedRenewableKeys.isRecord(key)
    {
      return value.count == 8
    }
    return ClusterSetting.ofCluster.contains { key == self.key(of: $0) && number(in: value, of: $0) != nil }
  }

  private static func number(in value: Bytes, of setting: ClusterSetting) -> Int? {
    guard value.count == 8, let number = Int(exactly: value.littleEndian(at: 0) as UInt64) else { return nil }
    return setting.range.contains(number) ? number : nil
  }
}
