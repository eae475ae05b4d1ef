import Dispatch
import RaftCore
import RaftStore
import RaftTransport

/// A running peer announces a feature level beside which this version doesn't run.
package struct OutdatedPeerError: Error, CustomStringConvertible {
  package let description: String
}

/// Greets the peers of a node once, before the node opens a directory that an earlier version has left. The operator can then
/// start that version again on the same bytes.
///
/// It only protects the directory. The handshake refuses a peer that the probe has missed.
///
/// `@unchecked Sendable` because it is confined to its loop.
final class OutdatedPeerProbe: TransportDelegate, @unchecked Sendable {
  /// The time after which a silent peer counts as stopped.
  private static let timeoutMilliseconds: UInt64 = 2_000

  private let transport: DispatchTransport
  private var awaited: [String]
  private var timer: LoopTimer?
  private var done: CheckedContinuation<Refusal?, Never>?

  private init(_ transport: DispatchTransport, awaiting addresses: [String]) {
    (self.transport, awaited) = (transport, addresses)
  }

  /// Throws if the store has a log below the served level, and one of its members or of the peers runs below it too.
  static func check(
    _ store: ReplicaStore, at address: String, peers: [String], _ options: ReplicaOptions,
    _ security: TransportSecurity?, on loop: EventLoop
  ) async throws(OutdatedPeerError) {
    guard case .durable(let volume) = store, let membership = await membership(in: volume.path) else {
      return
    }
    let addresses = (membership.addresses + peers).filter { $0 != address }
    guard !addresses.isEmpty else { return }
    var identity = LocalIdentity(
      node: membership.identity.node, boot: .random(in: 0 ... .max), cluster: membership.identity.cluster,
      address: address, founders: [], store: .durable, level: options.announcedLevel)
    options.describe(&identity)
    let refusal: Refusal? = await withCheckedContinuation { [identity] done in
      loop.async {
        let transport = DispatchTransport(loop: loop, options: options.transport, seed: identity.boot)
        if let security { transport.protect(by: security) }
        OutdatedPeerProbe(transport, awaiting: addresses).start(as: identity, done)
      }
    }
    if let refusal {
      throw OutdatedPeerError(description: "\(refusal). Nothing in \(volume.path) was changed")
    }
  }

  private static func membership(in path: String) async -> OutdatedMembership? {
    await withCheckedContinuation { done in
      DispatchQueue(label: "raftnode.start").async {
        done.resume(returning: OutdatedMembership.read(in: path, below: FeatureLevel.lowestServed))
      }
    }
  }

  private func start(as identity: LocalIdentity, _ done: CheckedContinuation<Refusal?, Never>) {
    self.done = done
    // The timer keeps the probe alive.
    timer = transport.loop.schedule(after: Self.timeoutMilliseconds) { self.finish(nil) }
    transport.delegate = self
    transport.setIdentity(identity)
    transport.setPeers(awaited)
  }

  private func didTry(_ address: String) {
    awaited.removeAll { $0 == address }
    if awaited.isEmpty { finish(nil) }
  }

  private func finish(_ refusal: Refusal?) {
    guard let done = done.take() else { return }
    // The transport may be in the middle of an event.
    transport.loop.async { [self] in
      timer.take()?.cancel()
      transport.stop { [self] in withExtendedLifetime(self) { done.resume(returning: refusal) } }
    }
  }

  func refused(byAddress address: String, _ refusal: Refusal) {
    if refusal.isPeerOutdated { finish(refusal) } else { didTry(address) }
  }

  func linkUp(_ peer: RemotePeer, class trafficClass: TrafficClass) { didTry(peer.address) }
  func unreachable(address: String, class trafficClass: TrafficClass, reason: String) { didTry(address) }

  // The probe sends no frames, and accepts no connections.
  func linkDown(address: String, node: NodeID?, class trafficClass: TrafficClass, reason: String) {}
  func inboundDown(node: NodeID, class trafficClass: TrafficClass, reason: String) {}
  func received(_ frame: Frame, from node: NodeID) {}
  func refusedInbound(address: String, _ refusal: Refusal) {}
  func violation(from remote: String, reason: String) {}
  func acceptedClient(_ connection: StreamConnection, firstBytes: Bytes) -> (any StreamHandler)? { nil }
}
