import RaftCore
import RaftKVSupport
import RaftOperator

/// The values that provision files have declared, and which member's copy has which. It is the content of the cluster's
/// `ProvisionRecord`, and tells a change from a stale copy:
///
/// - A new value counts as soon as one member's copy changes to it.
/// - An earlier value, or one that a new member brings along, counts only if all copies agree on it. Otherwise, the start of a
///   node that has missed a rotation would bring the revoked password back.
///
/// Values are fingerprints, which never leave the replicated state.
struct ProvisionHistory: ByteCodable, Equatable {
  typealias Fingerprints = [ProvisionSubject: UInt64]

  /// The number of values that are remembered for each subject.
  static let valuesMax = 32
  /// The number of remembered subjects that no copy declares any more.
  private static let undeclaredMax = 256
  private static let format: UInt8 = 1

  /// How a copy came to its value.
  private enum Origin: UInt8 {
    case joined = 1
    case edited = 2
    /// It had the value already when another one took effect.
    case outdated = 3
  }

  private struct Copy: Equatable {
    /// The fingerprint; 0 if the line was dropped.
    var value: UInt64
    var origin: Origin
  }

  private struct Entry: Equatable {
    /// The values that have taken effect. The last one is current.
    var values: [UInt64] = []
    /// The copies that declare the subject or once did, by the address of their member.
    var copies: [String: Copy] = [:]

    func admits(from address: String, isInEffect: Bool) -> Bool {
      guard let own = copies[address], let current = values.last else { return true }
      // The others may have dropped the line of a user, whom an admin has then removed.
      if own.value == current { return !copies.values.contains { $0.value == 0 && $0.origin != .outdated } }
      if own.origin == .edited, !values.contains(own.value) { return true }
      // Outdated copies also agree once the only member with the new value has been removed, which is no rollback.
      return copies.values.allSatisfy { $0.value == own.value }
        && (isInEffect || copies.values.contains { $0.origin != .outdated })
    }

    mutating func makeCurrent(_ value: UInt64) {
      guard values.last != value else { return }
      values = Array((values.filter { $0 != value } + [value]).suffix(ProvisionHistory.valuesMax))
      for (address, copy) in copies where copy.value != value { copies[address]?.origin = .outdated }
    }
  }

  /// The salt of all fingerprints.
  private(set) var salt = Digests.random(16)
  private var cluster = ""
  /// The addresses of the members that have a file.
  private(set) var members: Set<String> = []
  private var entries: [ProvisionSubject: Entry] = [:]

  init() {}

  /// Notes what a member's copy declares, and forgets the copies of former members.
  mutating func note(_ copy: Fingerprints, of node: ProvisionedNode) {
    // After a restore or recovery, the other addresses may have any files, and a password in the backup must not outlast them.
    keep(
      cluster == node.cluster
        ? members.intersection(node.members + [node.address]) : members.intersection([node.address]))
    cluster = node.cluster
    let origin: Origin = members.insert(node.address).inserted ? .joined : .edited
    for subject in Set(copy.keys).union(entries.keys) {
      let value = copy[subject] ?? 0
      guard entries[subject]?.copies[node.address]?.value ?? 0 != value else { continue }
      entries[subject, default: Entry()].copies[node.address] = Copy(value: value, origin: origin)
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
  func admits(_ subject: ProvisionSubject, from address: String, isInEffect: Bool) -> Bool {
    entries[subject]?.admits(from: address, isInEffect: isInEffect) ?? true
  }

  mutating func makeCurrent(_ subject: ProvisionSubject, from address: String) {
    if let value = entries[subject]?.copies[address]?.value { entries[subject]?.makeCurrent(value) }
  }

  /// Returns the subjects for which other copies have the current value and a member's copy doesn't, with those members.
  func newerCopies(than address: String) -> [ProvisionSubject: [String]] {
    entries.compactMapValues { entry in
      guard let current = entry.values.last, entry.copies[address]?.value != current else { return nil }
      let holders = entry.copies.filter { $0.value.value == current }.keys
      return holders.isEmpty ? nil : Array(holders)
    }
  }

  /// Returns the members whose copies have another value for a subject, or have dropped it.
  func members(disagreeingWith address: String, on subject: ProvisionSubject) -> [String] {
    let copies = entries[subject]?.copies ?? [:]
    return Array(copies.filter { $0.value.value != copies[address]?.value }.keys)
  }

  // MARK: - Bytes

  /// Layout: format (1 byte, 1), salt, cluster, the list of addresses, and the list of subjects. Each subject is followed by the
  /// list of its values (8 bytes each), and of its copies: the address's index (1 byte), origin (1) and value (8).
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
      writer.write(UInt32(entry.values.count))
      for value in entry.values { writer.write(value) }
      writer.write(UInt32(entry.copies.count))
      for (index, address) in addresses.enumerated() {
        guard let copy = entry.copies[address] else { continue }
        writer.write(UInt8(clamping: index))
        writer.write(copy.origin.rawValue)
        writer.write(copy.value)
      }
    }
  }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    guard try reader.readUInt8() == Self.format else { throw MalformedBytes("a later format", offset: 0) }
    salt = try reader.readBytes()
    cluster = try reader.readString()
    var addresses: [String] = []
    for _ in 0..<(try reader.readCount(elementBytes: 4)) { addresses.append(try reader.readString()) }
    members = Set(addresses)
    for _ in 0..<(try reader.readCount(elementBytes: 17)) {
      let subject = try ProvisionSubject(from: &reader)
      var entry = Entry()
      for _ in 0..<(try reader.readCount(elementBytes: 8)) { entry.values.append(try reader.readUInt64()) }
      for _ in 0..<(try reader.readCount(elementBytes: 10)) {
        let index = Int(try reader.readUInt8())
        guard index < addresses.count, let origin = Origin(rawValue: try reader.readUInt8()) else {
          throw MalformedBytes("a damaged copy", offset: reader.offset)
        }
        entry.copies[addresses[index]] = Copy(value: try reader.readUInt64(), origin: origin)
      }
      entries[subject] = entry
    }
  }
}
