import RaftCore
import RaftKVMachine
import RaftKVSupport
import RaftServer
import RaftText

/// One thing that a provision file declares. A password is apart from its user's rules, because it comes from another file, which
/// can be stale on its own.
struct ProvisionItemKey: ByteCodable, Hashable, Comparable, Sendable {
  private var kind: UInt8
  private var name: Bytes = []
  private var namespace: Bytes = []

  static func user(_ name: Bytes) -> Self { Self(1, name) }
  static func password(of name: Bytes) -> Self { Self(2, name) }
  static func setting(_ setting: ClusterSetting, of namespace: Bytes = []) -> Self {
    Self(3, Bytes(setting.name.utf8), namespace)
  }
  static let backups = Self(4, [])

  var isPassword: Bool { kind == 2 }
  /// Whether it is a user's rules or passwords.
  var isOfUser: Bool { kind == 1 || isPassword }

  /// For a user's passwords, the key of that user's rules.
  var rulesOfPassword: Self? { isPassword ? .user(name) : nil }

  private init(_ kind: UInt8, _ name: Bytes, _ namespace: Bytes = []) {
    (self.kind, self.name, self.namespace) = (kind, name, namespace)
  }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    kind = try reader.readUInt8()
    name = try reader.readBytes()
    namespace = try reader.readBytes()
  }

  func encode(into writer: inout ByteWriter) {
    writer.write(kind)
    writer.write(name)
    writer.write(namespace)
  }

  static func < (one: Self, other: Self) -> Bool {
    if one.kind != other.kind { return one.kind < other.kind }
    return one.name == other.name
      ? one.namespace.lexicographicallyPrecedes(other.namespace)
      : one.name.lexicographicallyPrecedes(other.name)
  }

  private var text: String {
    switch kind {
    case 1: "user \(name.legibleWord)"
    case 2: "the password of \(name.legibleWord)"
    case 3: name.legibleWord + (namespace.isEmpty ? "" : " of namespace \(namespace.legibleWord)")
    case 4: "the backup schedule"
    default: "a declaration of a later version"
    }
  }

  /// Names the first few subjects, without their values.
  static func text(of subjects: Set<Self>) -> String {
    TextFormatting.list(
      subjects.sorted().prefix(5).map(\.text) + (subjects.count > 5 ? ["\(subjects.count - 5) more"] : []))
  }
}

extension ProvisionFile {
  /// The declared values, as bytes that are equal if the values are, however the lines are written. Only a user's passwords can
  /// be more than one.
  var contents: [ProvisionItemKey: [(bytes: Bytes, isSecret: Bool)]] {
    var contents: [ProvisionItemKey: [(bytes: Bytes, isSecret: Bool)]] = [:]
    func declare(_ subject: ProvisionItemKey, _ words: String?...) {
      contents[subject] = [(Bytes(words.map { $0 ?? "" }.joined(separator: "\n").utf8), false)]
    }
    for user in users {
      contents[.user(user.name)] = [(user.rulesContent, false)]
      if user.hasPassword { contents[.password(of: user.name)] = user.passwordContents }
    }
    for change in settings { declare(.setting(change.setting), change.number.description) }
    for change in namespaceSettings {
      declare(.setting(change.setting, of: change.namespace), change.number?.description)
    }
    switch backups {
    case .off: declare(.backups)
    case .scheduled(let destination, let seconds, let keep, let logSeconds):
      declare(.backups, destination, seconds?.description, keep?.description, logSeconds?.description)
    case nil: break
    }
    return contents
  }
}
