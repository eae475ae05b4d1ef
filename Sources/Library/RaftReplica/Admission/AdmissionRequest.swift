import RaftCore
import RaftStateMachine

/// The sender of a request. Tenants take turns, then the addresses within a tenant, and then their clients.
package struct AdmissionClientID: Hashable, Sendable {
  package let tenant: UInt64
  package let address: UInt64
  /// The connection. Its writes keep their order.
  package let client: UInt64

  package init(tenant: UInt64, address: UInt64, client: UInt64) {
    (self.tenant, self.address, self.client) = (tenant, address, client)
  }

  /// The program that embeds the replica.
  static var program: AdmissionClientID { AdmissionClientID(tenant: 0, address: 0, client: 0) }
}

/// What a client's request takes from one wait to the next, so that it has one deadline.
@usableFromInline
package struct RequestClientAndStartTime: Sendable {
  package let source: AdmissionClientID
  /// The time at which it began, by a clock that stops while default deadlines pause.
  package let start: Ticks
  /// Whether a write that has been sent to a leader outlives its deadline, until its outcome is known.
  package var awaitsOutcome = false

  package init(_ source: AdmissionClientID, since start: Ticks) {
    (self.source, self.start) = (source, start)
  }
}

/// A request for a turn at the ``AdmissionController``.
package struct AdmissionRequest: Sendable {
  /// Each kind has its own share of the node, so that none can starve another.
  package enum Kind: Int, CaseIterable, Sendable {
    /// A write of at most ``AdmissionRequest/smallBytesMax``.
    case smallWrite
    /// Another write that fits into one entry, or one with an estimate of its ``AdmissionRequest/work``. Its bytes are granted.
    case mediumWrite
    /// A write that travels in parts. One at a time does.
    case largeWrite
    /// A postponed write that runs with a small budget, and one that runs alone. Their turns are granted.
    case trial, retry
    /// The rest of a large request, which is still on its connection. Its turn is granted.
    case largeInput
  }

  package static var smallBytesMax: Int { 64 << 10 }

  package let kind: Kind
  package let bytes: Int
  /// Whether it waits while room is being made for data.
  package var addsData = false
  /// For a medium write while tenants compete: its tenant, and the work that applying it will probably take.
  package var work: TenantCharge?
  /// Whether its deadline pauses while the state machine works, as it would in the log. Otherwise, slow commands that used to
  /// succeed after a long wait would fail once a second tenant arrives.
  package var isDeadlinePausing = false
  /// Whether it goes before the other clients of its address, because it has lost its turn to another node.
  package var keepsPosition = false
  /// Whether it gives up at its deadline.
  package var expires = true
  /// The time for which it has waited for earlier turns. Many short waits of one request count as a long one.
  package var waitedTicks: UInt64 = 0

  package init(_ kind: Kind, bytes: Int = 0) { (self.kind, self.bytes) = (kind, bytes) }
}
