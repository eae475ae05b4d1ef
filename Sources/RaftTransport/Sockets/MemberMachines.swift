/// The IP addresses of the machines at which a cluster's members run, including those of members with a host name.
///
/// A name is looked up in the background, so its machine counts only from the answer on. Until the next answer, a machine that the
/// name has left still counts.
///
/// `@unchecked Sendable` because it is confined to its loop.
package final class MemberMachines: @unchecked Sendable {
  /// The age at which ``refreshIfOld()`` looks the names up again.
  private static let ageMillisecondsMax: UInt64 = 10_000

  /// Called when the addresses have changed.
  package var didChange: (() -> Void)?
  private let loop: EventLoop
  private let resolver: NameResolver
  private var members: [String] = []
  private var addressesByHost: [String: Set<IPAddress>] = [:]
  private var refreshedAt: UInt64 = 0

  package convenience init(loop: EventLoop) {
    // The links to the same names already warn of failures.
    self.init(loop: loop, resolver: NameResolver(loop: loop, warn: { _ in }))
  }

  init(loop: EventLoop, resolver: NameResolver) { (self.loop, self.resolver) = (loop, resolver) }

  /// Replaces the members, each as `host:port`.
  package func setMembers(_ members: [String]) {
    guard members != self.members else { return }
    self.members = members
    let former = addressesByHost
    addressesByHost = [:]
    for case let host? in members.map({ try? Endpoint($0).host }) {
      addressesByHost[host] = IPAddress(host).map { [$0] } ?? former[host] ?? []
    }
    if addressesByHost != former { didChange?() }
    refresh()
  }

  package func contains(_ address: IPAddress) -> Bool {
    addressesByHost.values.contains { $0.contains(address) }
  }

  /// Returns whether an address is that of one member's machine.
  package func contains(_ address: IPAddress, of member: String) -> Bool {
    (try? Endpoint(member)).flatMap { addressesByHost[$0.host] }?.contains(address) ?? false
  }

  /// Looks the names up again. Call this when a link comes or goes, because a container gets another address at each start.
  package func refresh() {
    refreshedAt = loop.milliseconds
    // A simulated network has no names.
    guard loop.world == nil else { return }
    for host in addressesByHost.keys where IPAddress(host) == nil {
      guard let endpoint = try? Endpoint(host: host, port: 1) else { continue }
      resolver.resolve(endpoint) { [weak self] answer in
        self?.note(Set(((try? answer.get()) ?? []).compactMap(\.ipAddress)), of: host)
      }
    }
  }

  package func refreshIfOld() {
    if loop.milliseconds >= refreshedAt + Self.ageMillisecondsMax { refresh() }
  }

  private func note(_ addresses: Set<IPAddress>, of host: String) {
    guard let former = addressesByHost[host], former != addresses else { return }
    addressesByHost[host] = addresses
    didChange?()
  }
}
