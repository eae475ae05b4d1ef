import RaftTransport

/// The addresses that a node has lately refused to serve without a login, and that it would serve if it trusted them.
struct RefusedClients {
  static let countMax = 16
  static let lifetimeMilliseconds: UInt64 = 600_000

  /// The latest refusal of each address, the oldest first.
  private var refusals: [(address: IPAddress, time: UInt64)] = []

  mutating func note(_ address: IPAddress, at now: UInt64) {
    forget(address)
    if refusals.count == Self.countMax { refusals.removeFirst() }
    refusals.append((address, now))
  }

  mutating func forget(_ address: IPAddress) { refusals.removeAll { $0.address == address } }

  func addresses(at now: UInt64) -> [IPAddress] {
    refusals.filter { now < $0.time + Self.lifetimeMilliseconds }.map(\.address)
  }
}
