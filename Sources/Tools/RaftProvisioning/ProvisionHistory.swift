import RaftCore
import RaftKVSupport

/// The values that provision files have declared, and which member's copy has which. It is the content of the cluster's
/// `ReplicatedProvisionState`, and tells a change from a stale copy:
///
/// - A new value counts as soon as one member's copy changes to it.
/// - An earlier value, or one that a new member brings along, counts only if all copies agree on it. Otherwise, the start of a
///   node that has missed a rotation would bring the revoked password back.
/// - A user's passwords are one value, but each also has its own history. Otherwise, a revoked password would return beside a
///   new one.
///
/// Values are fingerprints, which never leave the replicated state.
struct ProvisionHistory: ByteCodable, Equatable {
  /// One fingerprint for each subject, or for each of its passwords.
  typealias Fingerprints = [ProvisionItemKey: Set<UInt64>]

  /// The number of values that are remembered for each subject.
  static let valuesMax = 32
  /// The number of remembered subjects that no copy declares any more.
  private static let undeclaredMax = 256
  private static let format: UInt8 = 2

  /// How a copy came to its value.
  private enum MemberValueChangeKind: UInt8 {
    case joined = 1
    case edited = 2
    /// It had the value already when another one took effect.
    case outdated = 3
  }

  private struct MemberDeclaredValue: Equatable {
    /// The fingerprint; 0 if the line was dropped.
    var value: UInt64
    var origin: MemberValueChangeKind
    /// The passwords that make up the value.
    var passwords: [UInt64: MemberValueChangeKind] = [:]
  }

  private struct UserOrSettingHistory: Equatable {
    /// The values that have taken effect. The last one is current.
    var values: [UInt64] = []
    /// The copies that declare the subject or once did, by the address of their member.
    var copies: [String: MemberDeclaredValue] = [:]
    /// The passwords of the current value.
    var passwords: [UInt64] = []
    /// The passwords that only earlier values had, in the order of their revocation.
    var revoked: [UInt64] = []

    func admits(from address: String, isInEffect: Bool) -> Bool {
      guard let own = copies[address], let current = values.last else { return true }
      if own.value == current {
        // The others may have dropped the line of a user, whom an admin has then removed. Or one of them has just applied a new
        // value, and has yet to record that.
        return !copies.values.contains { $0.value == 0 ? $0.origin != .outdated : !isInEffect && isNew($0) }
      }
      // Outdated copies also agree once the only member with the new value has been removed, which is no rollback.
      func allAgree(_ origin: (MemberDeclaredValue) -> MemberValueChangeKind?) -> Bool {
        let origins = copies.values.map(origin)
        return !origins.contains(nil) && (isInEffect || origins.contains { $0 != .outdated })
      }
      let revived = revoked.filter { own.passwords[$0] != nil }
      return revived.allSatisfy { password in allAgree { $0.passwords[password] } }
        && (isNew(own) || allAgree { $0.value == own.value ? $0.origin : nil })
    }

    private func isNew(_ copy: MemberDeclaredValue) -> Bool {
      copy.origin == .edited && !values.contains(copy.value)
    }

    mutating func makeCurrent(_ own: MemberDeclaredValue) {
      guard values.last != own.value else { return }
      values = (values.filter { $0 != own.value } + [own.value]).suffix(ProvisionHistory.valuesMax)
      revoked = (revoked + passwords).filter { own.passwords[$0] == nil }.suffix(ProvisionHistory.valuesMax)
      for (address, copy) in copies where copy.value != own.value {
        copies[address]?.origin = .outdated
        for password in passwords where own.passwords[password] == nil && copy.passwords[password] != nil {
          copies[address]?.passwords[password] = .outdated
        }
      }
      passwords = own.passwords.keys.sorted()
    }
  }

  /// The salt of all fingerprints.
  private(set) var salt = PasswordHashing.random(16)
  private var cluster = ""
  /// The addresses of the members that have a file.
  private(set) var members: Set<String> = []
  private var entries: [ProvisionItemKey: UserOrSettingHistory] = [:]

  init() {}

  /// Notes what a member's copy declares, and forgets the copies of former members.
  ///
  /// - Parameter unknown: The passwords that have no fingerprint yet. They stay as they were last noted.
  mutating func note(
    _ copy: Fingerprints, of node: ProvisioningNodeInfo, except unknown: Set<ProvisionItemKey>
  ) {
    // After a restore or recovery, the other addresses may have any files, and a password in the backup must not outlast them.
    keep(
      cluster == node.cluster
        ? members.intersection(node.members + [node.address]) : members.intersection([node.address]))
    cluster = node.cluster
    let isNewMember = members.insert(node.address).inserted
    for subject in Set(copy.keys).union(entries.keys).subtracting(unknown).sorted() {
      let (parts, former) = (copy[subject] ?? [], entries[subject]?.copies[node.address])
      let value = parts.isEmpty ? 0 : parts.reduce(0, &+) | 1
      guard former?.value ?? 0 != value else { continue }
      // A first password came with its user's rules, even if it's noted later. Otherwise, the one that a new member brings along
      // would count as an edit, and replace the current one.
      let rules = former == nil ? subject.rulesOfPassword.flatMap { entries[$0]?.copies[node.address] } : nil
      let isBroughtAlong = isNewMember || (rules?.origin ?? .edited) != .edited
      let origin: MemberValueChangeKind = isBroughtAlong ? .joined : .edited
      var noted = MemberDeclaredValue(value: value, origin: origin)
      for part in parts where subject.isPassword { noted.passwords[part] = former?.passwords[part] ?? origin }
      entries[subject, default: UserOrSettingHistory()].copies[node.address] = noted
    }
    let undeclared = entries.filter { $0.value.copies.values.allSatisfy { $0.value == 0 } }.keys.sorted()
    // Users come first, and matter most.
    for subject in undeclared.dropFirst(Self.undeclaredMax) { entries[subject] = nil }
  }

  /// Forgets the copies of all other members.
  mutating func keep(_ kept: Set<String>) {
    guard kept != members else { return }
    members = kept
    for (subject, entry) in entries {
      entries[subject]?.copies = entry.copies.filter { kept.contains($0.key) }
    }
  }

  /// Returns whether the value that was noted for a member may become the current one.
  ///
  /// - Parameter isInEffect: Whether the cluster has that value already, for example by a command.
  func admits(_ subject: ProvisionItemKey, from address: String, isInEffect: Bool) -> Bool {
    entries[subject]?.admits(from: address, isInEffect: isInEffect) ?? true
  }

  mutating func makeCurrent(_ subject: ProvisionItemKey, from address: String) {
    if let own = entries[subject]?.copies[address] { entries[subject]?.makeCurrent(own) }
  }

  /// Returns the subjects for which other copies have the current value and a member's copy doesn't, with those members.
  func newerCopies(than address: String) -> [ProvisionItemKey: [String]] {
    entries.compactMapValues { entry in
      guard let current = entry.values.last, entry.copies[address]?.value != current else { return nil }
      let holders = entry.copies.filter { $0.value.value == current }.keys
      return holders.isEmpty ? nil : Array(holders)
    }
  }

  /// Returns the members whose copies have another value for a subject, or have dropped it.
  func members(disagreeingWith address: String, on subject: ProvisionItemKey) -> [String] {
    let copies = entries[subject]?.copies ?? [:]
    return Array(copies.filter { $0.value.value != copies[address]?.value }.keys)
  }

  // MARK: - Bytes

  /// Layout: format (1 byte, 2), salt, cluster, the list of addresses, and the list of subjects. Each subject is followed by the
  /// list of its values (8 bytes each), and of its copies: the address's index (1 byte), origin (1) and value (8). For
  /// passwords, the lists of the current and the revoked ones follow the values, and each copy lists its own, with their origins.
  func encode(into writer: inout ByteWriter) {
    writer.write(Self.format)
    writer.write(salt)
    writer.write(cluster)
    let addresses = members.sorted()
    writer.write(UInt32(addresses.count))
    for address in addresses { writer.write(address) }
    writer.write(UInt32(entries.count))
    for (subject, entry) in entries.sorted(by: { $0.key < $1.key }) {
      subject.encode(into: &writer)
      for list in [entry.values] + (subject.isPassword ? [entry.passwords, entry.revoked] : []) {
        writer.write(UInt32(list.count))
        for value in list { writer.write(value) }
      }
      writer.write(UInt32(entry.copies.count))
      for (index, address) in addresses.enumerated() {
        guard let copy = entry.copies[address] else { continue }
        writer.write(UInt8(clamping: index))
        writer.write(copy.origin.rawValue)
        writer.write(copy.value)
        guard subject.isPassword else { continue }
        writer.write(UInt32(copy.passwords.count))
        for (password, origin) in copy.passwords.sorted(by: { $0.key < $1.key }) {
          writer.write(origin.rawValue)
          writer.write(password)
        }
      }
    }
  }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    guard try reader.readUInt8() == Self.format else { throw MalformedBytes("another format", offset: 0) }
    salt = try reader.readBytes()
    cluster = try reader.readString()
    var addresses: [String] = []
    for _ in 0..<(try reader.readCount(elementBytes: 4)) { addresses.append(try reader.readString()) }
    members = Set(addresses)
    for _ in 0..<(try reader.readCount(elementBytes: 17)) {
      let subject = try ProvisionItemKey(from: &reader)
      var entry = UserOrSettingHistory(values: try Self.list(from: &reader))
      if subject.isPassword {
        entry.passwords = try Self.list(from: &reader)
        entry.revoked = try Self.list(from: &reader)
      }
      for _ in 0..<(try reader.readCount(elementBytes: 10)) {
        let index = Int(try reader.readUInt8())
        guard index < addresses.count else {
          throw MalformedBytes("an unknown member", offset: reader.offset)
        }
        let origin = try Self.origin(from: &reader)
        var copy = MemberDeclaredValue(value: try reader.readUInt64(), origin: origin)
        for _ in 0..<(subject.isPassword ? try reader.readCount(elementBytes: 9) : 0) {
          let origin = try Self.origin(from: &reader)
          copy.passwords[try reader.readUInt64()] = origin
        }
        entry.copies[addresses[index]] = copy
      }
      entries[subject] = entry
    }
  }

  private static func list(from reader: inout ByteReader) throws(MalformedBytes) -> [UInt64] {
    var list: [UInt64] = []
    for _ in 0..<(try reader.readCount(elementBytes: 8)) { list.append(try reader.readUInt64()) }
    return list
  }

  private static func origin(from reader: inout ByteReader) throws(MalformedBytes) -> MemberValueChangeKind {
    guard let origin = MemberValueChangeKind(rawValue: try reader.readUInt8()) else {
      throw MalformedBytes("an unknown origin", offset: reader.offset)
    }
    return origin
  }
}
