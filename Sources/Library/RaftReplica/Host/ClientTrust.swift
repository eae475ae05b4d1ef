import RaftCore
import RaftTransport

/// Tells a replica's servers where a client connects from, and remembers whom they have refused. Use it on the replica's loop.
package final class ClientTrust {
  /// The minimum time between two lines of the log.
  private static let logIntervalMilliseconds: UInt64 = 10_000

  /// Without a key, the machines of the members. With one, addresses grant nothing, so no names are looked up.
  package let machines: MemberMachines
  private let context: HostComponentContext
  private let networks: [IPNetwork]
  private let log: (String) -> Void
  private var refused = RefusedClients()
  private var loggedAt: UInt64?

  init(_ context: HostComponentContext, log: @escaping (String) -> Void) {
    (self.context, self.log) = (context, log)
    machines = MemberMachines(loop: context.loop)
    networks = context.options.trustedNetworks.compactMap { try? IPNetwork($0) }
  }

  /// Follows the members. Until the node is in a cluster, those are the nodes that its options name.
  func follow(_ configuration: Configuration?, around: KnownPeers) {
    guard !context.transport.isProtected else { return }
    let members = configuration?.members.map(\.address) ?? around.given + around.joinAddresses
    machines.setMembers(members + [context.address])
  }

  package func source(of connection: StreamConnection) -> ClientSource {
    guard let address = connection.remoteIP, !address.isLoopback else { return .local }
    var source: ClientSource = connection.certificate == nil ? [] : .certified
    if networks.contains(where: { $0.contains(address) }) { source.insert(.trusted) }
    if machines.contains(address) { source.insert(.member) }
    if machines.contains(address, of: context.address) { source.insert(.ownMachine) }
    return source
  }

  /// Returns why an embedded replica without a key doesn't serve a client, and notes that; nil if it serves the client.
  package func refuseIfStranger(_ connection: StreamConnection) -> String? {
    guard let refusal = AnonymousAccess(hasKey: false).refusal(of: source(of: connection)) else { return nil }
    noteRefusal(of: connection)
    return refusal.advice(for: connection.remoteIP, isEmbedded: true)
  }

  /// Notes that a client was refused, and would be served if its address were trusted.
  package func noteRefusal(of connection: StreamConnection) {
    guard let address = connection.remoteIP else { return }
    let now = context.loop.milliseconds
    let isNew = !refused.addresses(at: now).contains(address)
    refused.note(address, at: now)
    guard isNew, loggedAt.map({ now >= $0 + Self.logIntervalMilliseconds }) ?? true else { return }
    loggedAt = now
    log("refused a client at \(address): it has not logged in, and its address is not trusted")
  }

  /// Notes that a refused client has logged in. Browsers and some libraries always try without a login first.
  package func noteLogin(of connection: StreamConnection) {
    if let address = connection.remoteIP { refused.forget(address) }
  }

  func add(to status: inout NodeStatus) {
    status.trustedNetworks = networks.map(\.description)
    status.refusedAddresses = refused.addresses(at: context.loop.milliseconds).map(\.description)
  }
}
