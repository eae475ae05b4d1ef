/// What a node knows about the place from which a client connects. For a stranger, it knows nothing.
package struct ClientSource: OptionSet, Hashable, Sendable {
  package let rawValue: UInt8

  package init(rawValue: UInt8) { self.rawValue = rawValue }

  /// Loopback, a Unix socket, or the node's own process.
  package static let local = ClientSource(rawValue: 1)
  /// A network that the operator trusts.
  package static let trusted = ClientSource(rawValue: 2)
  /// The machine of any member.
  package static let member = ClientSource(rawValue: 4)
  /// The machine of the node itself, at the address under which it is a member.
  package static let ownMachine = ClientSource(rawValue: 8)
  /// Anywhere, with a certificate of the cluster.
  package static let certified = ClientSource(rawValue: 16)
}
