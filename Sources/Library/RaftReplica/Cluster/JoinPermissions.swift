import RaftCore
import RaftTransport

/// An operator's permission for a new node to join, as the leader shares it with the other members.
struct JoinPermission: ByteCodable, Hashable {
  /// The address of the new node.
  var address: String
  /// The remaining time in milliseconds.
  var milliseconds: UInt64

  init(address: String, milliseconds: UInt64) {
    self.address = address
    self.milliseconds = milliseconds
  }

  func encode(into writer: inout ByteWriter) {
    writer.write(address)
    writer.write(milliseconds)
  }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    address = try reader.readString()
    milliseconds = try reader.readUInt64()
    guard (try? Endpoint(address)) != nil, milliseconds <= JoinPermissions.lifetimeMilliseconds else {
      throw MalformedBytes("a permission to join must name an address, and expire within an hour", offset: 0)
    }
  }
}

/// The addresses at which new nodes may join.
struct JoinPermissions: Sendable {
  /// The time for which a permission is valid, in milliseconds.
  static let lifetimeMilliseconds: UInt64 = 3_600_000
  /// The maximum number of permissions at a time.
  static let countMax = 64

  private var all: [(address: String, until: UInt64)] = []

  /// Adds or extends a permission. Beyond the limit, the oldest one ends.
  mutating func add(_ permission: JoinPermission, now: UInt64) {
    end(permission.address)
    all.removeAll { $0.until <= now }
    if all.count >= Self.countMax { all.removeFirst() }
    all.append((permission.address, now + permission.milliseconds))
  }

  mutating func end(_ address: String) { all.removeAll { $0.address == address } }

  /// Returns the permissions that are still valid.
  func current(now: UInt64) -> [JoinPermission] {
    all.filter { $0.until > now }.map { JoinPermission(address: $0.address, milliseconds: $0.until - now) }
  }

  func contains(_ address: String, now: UInt64) -> Bool {
    all.contains { $0.address == address && $0.until > now }
  }
}
