/// The values of all settings, for the cluster or as they apply to one namespace.
package struct ClusterSettings: Hashable, Sendable {
  /// The numbers by raw value; negative for a setting that was never set.
  private var numbers = InlineArrayOfFour(repeating: SIMD2<Int>(repeating: -1))
  private var databases: Int16 = -1
  private var keptVersions: Int16 = -1
  private var outageStyle: Int16 = -1
  /// One bit for each setting whose value is that of a namespace.
  private var ownBits: UInt16 = 0

  /// Creates the defaults.
  package init() {}

  package subscript(setting: ClusterSetting) -> Int {
    @inline(__always) get { isSet(setting) ? number(of: setting) : setting.standard }
    set {
      switch setting {
      case .databases: databases = Int16(clamping: newValue)
      case .keepVersions: keptVersions = Int16(clamping: newValue)
      case .outageReplies: outageStyle = Int16(clamping: newValue)
      default: numbers[Int(setting.rawValue) / 2][Int(setting.rawValue) % 2] = newValue
      }
    }
  }

  @inline(__always)
  private func number(of setting: ClusterSetting) -> Int {
    switch setting {
    case .databases: Int(databases)
    case .keepVersions: Int(keptVersions)
    case .outageReplies: Int(outageStyle)
    default: numbers[Int(setting.rawValue) / 2][Int(setting.rawValue) % 2]
    }
  }

  /// Whether anyone has set a setting, even if only to its default.
  package func isSet(_ setting: ClusterSetting) -> Bool { number(of: setting) >= 0 }

  /// Whether the value of a setting is a namespace's own.
  package func isOwn(_ setting: ClusterSetting) -> Bool { ownBits >> setting.rawValue & 1 == 1 }

  package var policy: EvictionPolicy { EvictionPolicy(rawValue: self[.evictionPolicy]) ?? .noEviction }
  package var redisMode: AdvertisedRedisMode { AdvertisedRedisMode(rawValue: self[.redisMode]) ?? .mixed }
  package var outageReplies: OutageReplyStyle {
    OutageReplyStyle(rawValue: self[.outageReplies]) ?? .tryAgain
  }

  /// Returns the limit on the data of a node that may also have its own; nil if there is none.
  package func dataBytesMax(own: Int?) -> Int? {
    self[.dataLimit] == 0 ? own : min(self[.dataLimit], own ?? .max)
  }

  /// Returns the settings as they apply to a namespace.
  package func overridden(by own: NamespaceSettings) -> ClusterSettings {
    var settings = self
    for setting in NamespaceSettings.inherited {
      if let number = own[setting] { settings.setOwn(setting, to: number) }
    }
    if let number = own[.keepVersions] { settings.setOwn(.keepVersions, to: number) }
    if let number = own[.notices] { settings.setOwn(.notices, to: number) }
    return settings
  }

  @inline(__always)
  private mutating func setOwn(_ setting: ClusterSetting, to number: Int) {
    self[setting] = number
    ownBits |= 1 << setting.rawValue
  }

  /// Takes one value from other settings.
  mutating func adopt(_ setting: ClusterSetting, of other: ClusterSettings) {
    self[setting] = other[setting]
    let bit: UInt16 = 1 << setting.rawValue
    ownBits = ownBits & ~bit | other.ownBits & bit
  }
}
