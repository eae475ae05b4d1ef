import RaftCore

/// The settings that a namespace has instead of the cluster's. They need feature level 10.
package struct NamespaceSettings: Hashable, Sendable {
  /// The settings that a namespace has from the cluster, unless it has its own. Its stored record has them in this order.
  package static let inherited: [ClusterSetting] = [.dataLimit, .evictionPolicy, .workLimit, .replyLimit]
  /// The settings that a namespace can have.
  package static let supported = inherited + later
  /// Those of them that need feature level 12.
  package static let later: [ClusterSetting] = [.keepVersions, .notices]
  /// The most namespaces with settings, and the longest name of one. A new value for either needs a new feature level.
  package static var countMax: Int { 1_024 }
  package static var nameBytesMax: Int { 1_024 }

  /// Negative for a setting that follows the cluster.
  private var numbers = InlineArrayOfFour(repeating: -1)
  private var versions: Int32 = -1
  private var notices: Int32 = -1

  /// Creates settings that all follow the cluster.
  package init() {}

  /// The namespace's own value; nil if it has none.
  package subscript(setting: ClusterSetting) -> Int? {
    get {
      guard setting != .keepVersions else { return versions < 0 ? nil : Int(versions) }
      guard setting != .notices else { return notices < 0 ? nil : Int(notices) }
      return Self.inherited.firstIndex(of: setting).flatMap { numbers[$0] < 0 ? nil : numbers[$0] }
    }
    set {
      if setting == .keepVersions { versions = Int32(clamping: newValue ?? -1) }
      if setting == .notices { notices = Int32(clamping: newValue ?? -1) }
      if let position = Self.inherited.firstIndex(of: setting) { numbers[position] = newValue ?? -1 }
    }
  }

  package var isEmpty: Bool { numbers == InlineArrayOfFour(repeating: -1) && versions < 0 && notices < 0 }
  /// The number of versions that it keeps of each key; nil for none.
  package var keptVersions: Int? { versions > 0 ? Int(versions) : nil }
  /// The limit on its data; nil if only the cluster's applies.
  package var bytesMax: Int? { numbers[0] > 0 ? numbers[0] : nil }
  package var policy: EvictionPolicy? { EvictionPolicy(rawValue: numbers[1]) }
}

/// A new value for a setting of a namespace.
package struct NamespaceSettingChange: ByteCodable, Hashable {
  /// The most changes in one command. That is enough to reset all namespaces, and to give as many others settings.
  package static var countMax: Int { 2 * NamespaceSettings.supported.count * NamespaceSettings.countMax }

  package let namespace: Bytes
  package let setting: ClusterSetting
  /// Nil lets the namespace follow the cluster again.
  package let number: Int?

  package init(_ setting: ClusterSetting, of namespace: Bytes, to number: Int?) {
    (self.setting, self.namespace, self.number) = (setting, namespace, number)
  }

  package init(from reader: inout ByteReader) throws(MalformedBytes) {
    namespace = try reader.readBytes()
    let (known, value) = (ClusterSetting(rawValue: try reader.readUInt8()), try reader.readUInt64())
    (setting, number) = (known ?? .databases, value == .max ? nil : Int(clamping: value))
    guard isValid else { throw MalformedBytes("a namespace can't have this setting", offset: reader.offset) }
  }

  package func encode(into writer: inout ByteWriter) {
    writer.write(namespace)
    writer.write(setting.rawValue)
    writer.write(UInt64(truncatingIfNeeded: number ?? -1))
  }

  /// Whether a log may contain it.
  var isValid: Bool {
    NamespaceSettings.supported.contains(setting) && namespace.count <= NamespaceSettings.nameBytesMax
      && number.map(setting.range.contains) ?? true
  }
}

extension [NamespaceSettingChange] {
  /// Whether only a log of feature level 12 may contain them.
  var includeLaterSettings: Bool { contains { NamespaceSettings.later.contains($0.setting) } }
}

extension CommandError {
  /// Returns the error for a write to a namespace that has reached its own limit.
  static func full(namespace: Bytes) -> Self {
    // A script can store this text, so it must not depend on the toolchain's tables of Unicode.
    let name = namespace.prefix(64).map { $0 < 0x20 || $0 == 0x7F || $0 == 0x22 ? UInt8(ascii: "?") : $0 }
    return Self(
      "OOM command not allowed when used memory > 'maxmemory' of namespace "
        + "\"\(String(decoding: name, as: UTF8.self))\".")
  }
}
